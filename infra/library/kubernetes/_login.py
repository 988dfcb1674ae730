"""Logs in to the cluster that a kubeconfig selects, as Pulumi's Kubernetes provider does.

The official client runs credential plugins and reads keys and tokens. It does not choose the context, because it merges
files in another order than the provider. It does not send the requests either: see ``_create_tls_context``.
"""

import json
import os
import ssl
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit
from urllib.request import getproxies_environment

import httpx
import yaml
from kubernetes.client import Configuration
from kubernetes.config import ConfigException, load_incluster_config, load_kube_config_from_dict
from requests.utils import should_bypass_proxies

from ._kubeconfig import is_content, list_ambient_files

Entry = dict[str, Any]

_SECONDS = 30
_FILE_KEYS = ("certificate-authority", "client-certificate", "client-key", "tokenFile")
_IMPERSONATION = {"as": "Impersonate-User", "as-uid": "Impersonate-Uid"}
_LOOPBACK = "localhost,127.0.0.0/8,::1"


class LoginError(Exception):
    """The kubeconfig or its credentials are unusable. The message contains no credentials."""


@dataclass(frozen=True)
class Session:
    http: httpx.Client
    namespace: str
    """The context's namespace."""


@dataclass(frozen=True)
class _Context:
    cluster: Entry
    user: Entry
    namespace: str = "default"


def log_in(kubeconfig: str, context: str, cluster: str) -> Session:
    """The arguments are the provider's settings. Without a kubeconfig, a pod uses its service account."""
    credentials = Configuration()
    try:
        if selected := _select_context(_read_files(kubeconfig), context, cluster):
            _load_credentials(selected, credentials)
        else:
            load_incluster_config(credentials)
            selected = _Context({}, {})
        return Session(_create_http_client(selected, credentials), selected.namespace)
    except (ConfigException, OSError) as error:
        raise LoginError(str(error)) from None
    except (yaml.YAMLError, httpx.InvalidURL, AttributeError, LookupError, TypeError, ValueError):
        # These errors quote the file.
        raise LoginError("the kubeconfig is malformed") from None


def _read_files(kubeconfig: str) -> list[tuple[Entry, Path]]:
    """Returns each file with the folder at which its relative paths start."""
    if not kubeconfig:
        return [(_parse(file.read_text("utf-8")), file.parent) for file in list_ambient_files()]
    text = kubeconfig if is_content(kubeconfig) else Path(kubeconfig).expanduser().read_text("utf-8")
    return [(_parse(text), Path())]


def _parse(text: str) -> Entry:
    """Tries JSON first, because YAML forbids indentation with tabs."""
    try:
        return dict(json.loads(text))
    except ValueError:
        return dict(yaml.safe_load(text) or {})


def _select_context(files: list[tuple[Entry, Path]], context: str, cluster: str) -> _Context | None:
    """Returns None if nothing selects a cluster. The first file that has a value wins."""
    context = context or next(filter(None, (content.get("current-context") for content, _ in files)), "")
    if not context and not cluster:
        return None
    names = _find_entry(files, "context", context) if context else {}
    user = _find_entry(files, "user", names["user"], required=False) if "user" in names else {}
    return _Context(_find_entry(files, "cluster", cluster or names["cluster"]), user, names.get("namespace", "default"))


def _find_entry(files: list[tuple[Entry, Path]], kind: str, name: str, *, required: bool = True) -> Entry:
    for content, folder in files:
        for entry in content.get(f"{kind}s") or ():
            if entry["name"] == name:
                return _resolve_paths({key: value for key, value in (entry[kind] or {}).items() if value}, folder)
    if required:
        raise LoginError(f"the kubeconfig has no {kind} {name!r}")
    return {}


def _resolve_paths(entry: Entry, folder: Path) -> Entry:
    resolved = entry | {key: str(folder.absolute() / entry[key]) for key in _FILE_KEYS if key in entry}
    if os.sep in (command := entry.get("exec", {}).get("command", "")):
        resolved["exec"] = entry["exec"] | {"command": str(folder.absolute() / command)}
    return resolved


def _load_credentials(selected: _Context, credentials: Configuration) -> None:
    user = dict(selected.user)
    # The provider renews an OpenID Connect token. A second renewal could invalidate its refresh token.
    if token := user.pop("auth-provider", {}).get("config", {}).get("id-token"):
        user["token"] = token
    server = selected.cluster["server"]
    cluster = selected.cluster | {"server": server if "://" in server else f"https://{server}"}
    content = {
        "contexts": [{"name": "only", "context": {"cluster": "only", "user": "only"}}],
        "clusters": [{"name": "only", "cluster": cluster}],
        "users": [{"name": "only", "user": user}],
    }
    load_kube_config_from_dict(content, "only", credentials, persist_config=False)
    # The client only logs a plugin's error.
    if "exec" in user and not credentials.api_key and not credentials.cert_file:
        raise LoginError(f"the credential plugin {user['exec']['command']} has failed")


def _create_http_client(selected: _Context, credentials: Configuration) -> httpx.Client:
    headers = [("Authorization", token.strip()) for token in set(credentials.api_key.values())]
    headers += [(header, selected.user[key]) for key, header in _IMPERSONATION.items() if key in selected.user]
    headers += [("Impersonate-Group", group) for group in selected.user.get("as-groups", ())]

    def set_server_name(request: httpx.Request) -> None:
        request.extensions = {**request.extensions, "sni_hostname": selected.cluster.get("tls-server-name")}

    return httpx.Client(
        base_url=credentials.host,
        headers=headers,
        verify=_create_tls_context(credentials),
        proxy=_find_proxy(selected.cluster, credentials.host),
        trust_env=False,
        timeout=_SECONDS,
        event_hooks={"request": [set_server_name]},
    )


def _create_tls_context(credentials: Configuration) -> ssl.SSLContext:
    """Omits the strict mode of Python 3.13, which rejects certificates without key identifiers. Go accepts them."""
    context = ssl.create_default_context(cafile=credentials.ssl_ca_cert)
    context.verify_flags = (context.verify_flags & ~ssl.VERIFY_X509_STRICT) | ssl.VERIFY_X509_PARTIAL_CHAIN
    if not credentials.verify_ssl:
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    if credentials.cert_file:
        context.load_cert_chain(credentials.cert_file, credentials.key_file)
    return context


def _find_proxy(cluster: Mapping[str, Any], server: str) -> str | None:
    """As in Go, NO_PROXY can list address ranges, and the environment's proxy never applies to this machine."""
    if "proxy-url" in cluster:
        return str(cluster["proxy-url"])
    proxies = getproxies_environment()
    proxy = proxies.get(urlsplit(server).scheme)
    if not proxy or should_bypass_proxies(server, f"{_LOOPBACK},{proxies.get('no', '')}") or proxies.get("no") == "*":
        return None
    return proxy if "://" in proxy else f"http://{proxy}"
