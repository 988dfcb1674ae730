"""Logs in to the cluster that a kubeconfig selects, as Pulumi's Kubernetes provider does.

The official client runs credential plugins and reads keys and tokens. It does not choose the context, because it merges
files in another order than the provider. It does not send the requests either: see ``_create_tls_context``.
"""

import json
import os
import re
import ssl
import warnings
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any
from urllib.parse import unquote, urlsplit
from urllib.request import getproxies_environment

import urllib3
import yaml
from kubernetes.client import Configuration
from kubernetes.config import ConfigException, load_incluster_config, load_kube_config_from_dict
from requests.utils import should_bypass_proxies
from urllib3.contrib.socks import SOCKSProxyManager

from .kubeconfig import is_content, list_ambient_files

Entry = dict[str, Any]

_SECONDS = 30
_CONNECTIONS = 8
_FILE_KEYS = ("certificate-authority", "client-certificate", "client-key", "tokenFile")
_IMPERSONATION = {"as": "Impersonate-User", "as-uid": "Impersonate-Uid"}
_LOOPBACK = "localhost,127.0.0.0/8,::1"


class LoginError(Exception):
    """The kubeconfig or its credentials are unusable. The message contains no credentials."""


class UnknownContextError(LoginError):
    """The kubeconfig lacks the selected context."""


@dataclass(frozen=True)
class Session:
    server: str
    namespace: str
    """The context's namespace."""
    headers: urllib3.HTTPHeaderDict = field(repr=False)
    pool: urllib3.PoolManager

    def get(self, path: str) -> tuple[int, bytes]:
        """Returns the status and the body. Raises ``ConnectionError``."""
        try:
            response = self.pool.request("GET", self.server + path, headers=self.headers, retries=False, redirect=False)
        except urllib3.exceptions.HTTPError as error:
            raise ConnectionError(f"{urlsplit(self.server).hostname} is unreachable ({error})") from None
        return response.status, response.data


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
        headers = _build_headers(selected.user, credentials)
        pool = _create_pool(selected.cluster, credentials)
        return Session(credentials.host, selected.namespace, headers, pool)
    except (ConfigException, OSError) as error:
        raise LoginError(str(error)) from None
    except (yaml.YAMLError, AttributeError, LookupError, TypeError, ValueError):
        # These errors quote the file.
        raise LoginError("the kubeconfig is malformed") from None


def _read_files(kubeconfig: str) -> list[tuple[Entry, Path]]:
    """Returns each file with the folder at which its relative paths start."""
    if not kubeconfig:
        return [(_read_file(file), file.parent) for file in list_ambient_files()]
    content = _parse(kubeconfig) if is_content(kubeconfig) else _read_file(Path(kubeconfig).expanduser())
    return [(content, Path())]


def _read_file(file: Path) -> Entry:
    try:
        return _parse(file.read_bytes())
    except yaml.reader.ReaderError:
        raise LoginError(f"{file} is not UTF-8: save it in that encoding") from None


def _parse(content: str | bytes) -> Entry:
    """Tries JSON first, because YAML forbids indentation with tabs."""
    try:
        return dict(json.loads(content))
    except ValueError:
        return dict(yaml.safe_load(content) or {})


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
        error = UnknownContextError if kind == "context" else LoginError
        raise error(f"the kubeconfig has no {kind} {name!r}")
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


def _build_headers(user: Entry, credentials: Configuration) -> urllib3.HTTPHeaderDict:
    headers = [("Authorization", token.strip()) for token in set(credentials.api_key.values())]
    headers += [(header, user[key]) for key, header in _IMPERSONATION.items() if key in user]
    headers += [("Impersonate-Group", group) for group in user.get("as-groups", ())]
    return urllib3.HTTPHeaderDict(headers)


def _create_pool(cluster: Entry, credentials: Configuration) -> urllib3.PoolManager:
    options: Entry = {"timeout": _SECONDS, "maxsize": _CONNECTIONS, "block": True}
    if credentials.host.startswith("https:"):
        options |= {"ssl_context": _create_tls_context(credentials), "server_hostname": cluster.get("tls-server-name")}
    if not (proxy := find_proxy(cluster, credentials.host)):
        return urllib3.PoolManager(**options)
    if proxy.startswith("socks5"):
        # As in Go, the proxy resolves the server's name.
        return SOCKSProxyManager(proxy.replace("socks5:", "socks5h:", 1), **options)
    login = unquote(urlsplit(proxy).netloc.rpartition("@")[0]) or None
    return urllib3.ProxyManager(proxy, proxy_headers=urllib3.make_headers(proxy_basic_auth=login), **options)


def _create_tls_context(credentials: Configuration) -> ssl.SSLContext:
    """Omits the strict mode of Python 3.13, which rejects certificates without key identifiers. Go accepts them."""
    context = ssl.create_default_context(cafile=credentials.ssl_ca_cert)
    context.verify_flags = (context.verify_flags & ~ssl.VERIFY_X509_STRICT) | ssl.VERIFY_X509_PARTIAL_CHAIN
    if not credentials.verify_ssl:
        context.check_hostname = False
        context.verify_mode = ssl.CERT_NONE
        # The kubeconfig asks for this, and the provider does not warn either.
        host = re.escape(repr(urlsplit(credentials.host).hostname))
        warnings.filterwarnings("ignore", f".*{host}", urllib3.exceptions.InsecureRequestWarning)
    if credentials.cert_file:
        context.load_cert_chain(credentials.cert_file, credentials.key_file)
    return context


def find_proxy(cluster: Mapping[str, Any], server: str) -> str | None:
    """As in Go, NO_PROXY can list address ranges, and the environment's proxy never applies to this machine."""
    if "proxy-url" in cluster:
        return str(cluster["proxy-url"])
    proxies = getproxies_environment()
    proxy = proxies.get(urlsplit(server).scheme)
    if not proxy or should_bypass_proxies(server, f"{_LOOPBACK},{proxies.get('no', '')}") or proxies.get("no") == "*":
        return None
    return proxy if "://" in proxy else f"http://{proxy}"
