"""Gives the lab's Traefik (addons/traefik.yaml) the Gateway API, and a certificate for the routes' hostnames."""

import json
import shlex
import socket
import ssl
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Any

from eco2._base.processes import CommandError
from lab.kubernetes.kubectl import Kubectl
from lab.kubernetes.nodes import SERVICE_RANGE
from lab.kubernetes.pki import WEB, WEB_AUTHORITY, Pki
from lab.kubernetes.probes import NotReady
from lab.kubernetes.process import wait_until

NAME = "traefik"
"""The name of the add-on's namespace, file, IngressClass and Secret."""
GATEWAY = f"{NAME}/traefik-gateway"
ADDRESS = str(SERVICE_RANGE[80])
_SERVICE_HOST = f"{NAME}.{NAME}.svc"
"""The certificate always has this name, because the Gateway needs a certificate even without routes."""
_RELOAD_SECONDS = 120
_HANDSHAKE_SECONDS = 5


def install_gateway_api(kubectl: Kubectl, manifest: Path) -> None:
    """Apply the CRDs, and wait until the add-on can use their kinds."""

    def check_kinds() -> None:
        try:
            kubectl.list_objects("gatewayclasses", "gateways")
        except CommandError as error:
            raise NotReady(str(error)) from None

    kubectl.apply(manifest.read_text())
    wait_until(check_kinds, _RELOAD_SECONDS, "the API server serves the Gateway API", 0.5)


def update_certificate(kubectl: Kubectl, pki: Pki) -> dict[str, Path | None]:
    """Certify the hostnames that have no certificate of their own, and wait until Traefik serves the result.

    Traefik chooses among all of its certificates by hostname, so the Gateway's certificate also serves Ingresses.
    Returns each route's hostname with the lab's CA, or with None if it has its own certificate.
    """
    hosts = find_hosts(kubectl.list_objects("ingresses", "httproutes"), kubectl.list_objects("secrets"))
    pki.issue_web_certificate(
        [_SERVICE_HOST, *(host for host, has_certificate in hosts.items() if not has_certificate)]
    )
    certificate = pki.certificate_path(WEB).read_text()
    authority = pki.certificate_path(WEB_AUTHORITY)
    secret = {
        "apiVersion": "v1",
        "kind": "Secret",
        "metadata": {"name": NAME, "namespace": NAME},
        "type": "kubernetes.io/tls",
        "stringData": {"tls.crt": certificate, "tls.key": pki.key_path(WEB).read_text()},
    }
    kubectl.apply(json.dumps(secret))
    wait_until(lambda: _check_served(certificate, authority), _RELOAD_SECONDS, "Traefik serves its certificate", 0.5)
    return {host: None if has_certificate else authority for host, has_certificate in hosts.items()}


def find_hosts(routes: Iterable[Mapping[str, Any]], secrets: Iterable[Mapping[str, Any]]) -> dict[str, bool]:
    """Return the HTTPS hostnames of Ingresses and HTTPRoutes, each with whether an Ingress has its certificate."""
    existing = {(secret["metadata"]["namespace"], secret["metadata"]["name"]) for secret in secrets}
    hosts = set()
    certified = set()
    for route in routes:
        hosts.update(route["spec"].get("hostnames", ()))
        for tls in route["spec"].get("tls", ()):
            hosts.update(tls.get("hosts", ()))
            if (route["metadata"]["namespace"], tls.get("secretName")) in existing:
                certified.update(tls.get("hosts", ()))
    return {host: host in certified for host in sorted(hosts)}


def format_instructions(hosts: Mapping[str, Path | None]) -> str:
    """Explain how to reach the hostnames that ``update_certificate`` has returned."""
    lines = [f"Traefik at {ADDRESS} serves the IngressClass {NAME} and the Gateway {GATEWAY}."]
    for host, authority in hosts.items():
        trust = ["--cacert", str(authority)] if authority else []
        lines.append(
            shlex.join(["curl", *trust, "--noproxy", host, "--resolve", f"{host}:443:{ADDRESS}", f"https://{host}/"])
        )
    if hosts:
        lines.append(f"For a browser, add this line to /etc/hosts: {ADDRESS} {' '.join(hosts)}")
    return "\n".join(lines)


def _check_served(certificate: str, authority: Path) -> None:
    context = ssl.create_default_context(cafile=authority)
    try:
        with (
            socket.create_connection((ADDRESS, 443), _HANDSHAKE_SECONDS) as connection,
            context.wrap_socket(connection, server_hostname=_SERVICE_HOST) as secured,
        ):
            if secured.getpeercert(binary_form=True) != ssl.PEM_cert_to_DER_cert(certificate):
                raise NotReady("it still serves the previous one")
    except OSError as error:
        raise NotReady(str(error)) from None
