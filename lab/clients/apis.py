"""Clients of RabbitMQ's management API and of the model's stand-in."""

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Any

import httpx

Json = dict[str, Any]

_MANAGEMENT_IDLE_SECONDS = 2
"""RabbitMQ closes an idle HTTP connection after 5 s. httpx's default is also 5 s, so a request could meet the close."""


def open_management_client(url: str, login: tuple[str, str]) -> httpx.Client:
    """Returns a client for RabbitMQ's management API that drops idle connections before the broker does."""
    limits = httpx.Limits(keepalive_expiry=_MANAGEMENT_IDLE_SECONDS)
    return httpx.Client(base_url=url, auth=login, timeout=30, limits=limits)


@dataclass(frozen=True)
class BrokerApi:
    """RabbitMQ's management API, as its administrator."""

    http: httpx.Client
    vhost: str

    def list_in_vhost(self, kind: str) -> list[Json]:
        answer = self.http.get(f"/api/{kind}/{self.vhost}")
        answer.raise_for_status()
        found: list[Json] = answer.json()
        return found


@dataclass(frozen=True)
class ModelControl:
    """Controls the delays and failures of the lab's model stand-in."""

    http: httpx.Client

    def call_control_api(self, **settings: Any) -> Json:
        answer = self.http.put("/control", json=settings)
        answer.raise_for_status()
        found: Json = answer.json()
        return found

    def read_counters(self) -> Json:
        answer = self.http.get("/control")
        answer.raise_for_status()
        found: Json = answer.json()
        return found

    @contextmanager
    def set(self, **settings: Any) -> Iterator[None]:
        """Apply the settings within the block, and restore the previous ones afterwards."""
        before = {key: self.read_counters()[key] for key in settings}
        self.call_control_api(**settings)
        try:
            yield
        finally:
            self.call_control_api(**before)
