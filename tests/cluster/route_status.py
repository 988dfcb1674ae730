"""Waits for the response of a route."""

from pathlib import Path

import httpx

from tests.cluster.shop import Shop
from tests.cluster.traefik_client import AUTHORITY, traefik_client
from tests.common.clients import wait_for


def wait_for_status(shop: Shop, url: str, status: int, authority: Path | None = None, **options) -> httpx.Response:
    """Repeats a request, because Traefik and the NetworkPolicies follow an update with a delay."""
    with traefik_client(httpx.URL(url).host, authority or shop.folder / AUTHORITY) as http:

        def request() -> httpx.Response:
            response = http.get(url, **options)
            if response.status_code != status:
                raise httpx.HTTPError(f"{response.status_code}: {response.text[:200]}")
            return response

        return wait_for(f"status {status} from {url}", request, 120, every_seconds=1)
