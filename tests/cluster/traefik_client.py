"""An HTTP client that reaches a route's hostname through the lab's Traefik."""

import ssl
from pathlib import Path

import httpx

from lab.kubernetes.traefik import ADDRESS

AUTHORITY = ".lab/pki/web-ca.crt"
"""The CA of the certificate that ``eco2 lab up`` issues, relative to the project's folder."""


class _TraefikTransport(httpx.HTTPTransport):
    """Connects to Traefik for every hostname, like curl's ``--resolve``. Cookies and redirects see the original URL."""

    def handle_request(self, request: httpx.Request) -> httpx.Response:
        url = request.url.copy_with(host=ADDRESS)
        extensions = {**request.extensions, "sni_hostname": request.url.host}
        return super().handle_request(
            httpx.Request(request.method, url, headers=request.headers, stream=request.stream, extensions=extensions)
        )


def traefik_client(host: str, authority: Path) -> httpx.Client:
    """Returns a client for ``https://HOST`` that verifies the certificate and, like a browser, sends its origin.

    It opens a new connection for each request and never retries.
    """
    context = ssl.create_default_context(cafile=authority)
    origin = f"https://{host}"
    transport = _TraefikTransport(verify=context, limits=httpx.Limits(max_keepalive_connections=0))
    return httpx.Client(base_url=origin, headers={"Origin": origin}, transport=transport, timeout=30, trust_env=False)
