"""Thin clients for the API, the broker's management API and the model, both in the lab and in containers."""

import json
from base64 import b64encode
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import httpx

from lab.clients import apis
from lab.clients.apis import Json
from lab.clients.apis import ModelControl as ModelControl
from lab.clients.waiting import wait_for

ROOT = Path(__file__).parents[2]


@dataclass(frozen=True)
class Broker(apis.BrokerApi):
    """Adds the management API operations that only tests need."""

    def declare_transient_queue(self, name: str, **options: str) -> None:
        """Declares a queue that is neither durable nor exclusive, which RabbitMQ 4.3 refuses by default."""
        body = {"durable": False, "arguments": {"x-queue-type": "classic", "x-queue-leader-locator": "client-local"}}
        self.http.put(f"/api/queues/{self.vhost}/{name}", json=body | options).raise_for_status()

    def publish(self, exchange: str, routing_key: str, body: str | bytes, **properties: Any) -> None:
        """Publishes one message, which must be routable. ``properties`` are AMQP properties, including ``headers``."""
        payload = body if isinstance(body, bytes) else body.encode()
        response = self.http.post(
            f"/api/exchanges/{self.vhost}/{exchange}/publish",
            json={
                "routing_key": routing_key,
                "properties": {"delivery_mode": 2, **properties},
                "payload": b64encode(payload).decode(),
                "payload_encoding": "base64",
            },
        )
        response.raise_for_status()
        assert response.json()["routed"], f"{exchange} has no queue for {routing_key}"

    def messages(self, queue: str) -> list[Json]:
        """Returns the first 1,000 messages of a queue without removing them."""
        body = {"count": 1000, "ackmode": "reject_requeue_true", "encoding": "base64"}
        response = self.http.post(f"/api/queues/{self.vhost}/{queue}/get", json=body)
        response.raise_for_status()
        found: list[Json] = response.json()
        return found

    def purge(self, queue: str) -> None:
        self.http.delete(f"/api/queues/{self.vhost}/{queue}/contents").raise_for_status()

    @contextmanager
    def unbound(self, exchange: str, queue: str, key: str = "") -> Iterator[None]:
        """Removes this binding during the block."""
        path = f"/api/bindings/{self.vhost}/e/{exchange}/q/{queue}"
        self.http.delete(f"{path}/{key or '~'}").raise_for_status()
        try:
            yield
        finally:
            self.http.post(path, json={"routing_key": key}).raise_for_status()

    def everywhere(self, kind: str) -> list[Json]:
        response = self.http.get(f"/api/{kind}")
        response.raise_for_status()
        found: list[Json] = response.json()
        return found


@dataclass(frozen=True)
class Event:
    """One event of a stream. ``data`` is the status object, and ``version`` is the event's ID."""

    name: str
    version: int
    data: Json


@dataclass(frozen=True)
class Scans:
    """A client for the public API."""

    http: httpx.Client

    def post(self, photo: Path, user: str = "tester", **headers: str) -> httpx.Response:
        files = {"image": (photo.name, photo.read_bytes(), "image/jpeg")}
        return self.http.post("/classify/async", files=files, headers={"X-User-ID": user.encode(), **headers})

    def post_url(self, image_url: str, user: str = "tester", **body: str) -> httpx.Response:
        return self.http.post(
            "/classify/async", json={"image_url": image_url, **body}, headers={"X-User-ID": user.encode()}
        )

    def submit(self, photo: Path, user: str = "tester") -> str:
        response = self.post(photo, user)
        assert response.status_code == 202, response.text
        return str(response.json()["task_id"])

    def submit_url(self, image_url: str, user: str = "tester") -> str:
        response = self.post_url(image_url, user)
        assert response.status_code == 202, response.text
        return str(response.json()["task_id"])

    def status(self, task_id: str) -> Json:
        response = self.http.get(f"/task/{task_id}/status")
        assert response.status_code == 200, response.text
        found: Json = response.json()
        return found

    def history(self, task_id: str, timeout_seconds: float = 60) -> list[Json]:
        """Polls until the scan has ended, and returns the distinct states in order."""
        seen: list[Json] = []

        def ended() -> bool:
            state = self.status(task_id)
            if not seen or state != seen[-1]:
                seen.append(state)
            return state["status"] in ("completed", "failed")

        try:
            wait_for(f"the end of scan {task_id}", ended, timeout_seconds, every_seconds=0.05)
        except AssertionError as error:
            error.add_note(f"The scan's states: {seen}")
            raise
        return seen

    def finish(self, task_id: str, timeout_seconds: float = 60) -> Json:
        return self.history(task_id, timeout_seconds)[-1]

    def settle(self, task_id: str, timeout_seconds: float = 60) -> Json:
        """Returns the final status, once the scan has ended and its reward is decided."""

        def settled() -> Json:
            state = self.status(task_id)
            is_open = state["status"] == "completed" and state["result"]["reward"]["status"] == "pending"
            return {} if is_open or state["status"] in ("queued", "processing") else state

        return wait_for(f"the reward of scan {task_id}", settled, timeout_seconds)

    @contextmanager
    def stream(self, task_id: str, **headers: str) -> Iterator[Iterator[Event]]:
        """Opens the scan's event stream for the block. Iteration ends when the server closes the stream."""
        with self.http.stream("GET", f"/task/{task_id}/events", headers=headers, timeout=60) as response:
            assert response.status_code == 200, response.read()
            assert response.headers["content-type"].startswith("text/event-stream")
            yield _events(response.iter_lines())

    def events(self, task_id: str, **headers: str) -> list[Event]:
        with self.stream(task_id, **headers) as events:
            return list(events)


def _events(lines: Iterator[str]) -> Iterator[Event]:
    fields: dict[str, str] = {}
    for line in lines:
        if line.startswith(":"):
            continue
        if line:
            key, _, value = line.partition(":")
            fields[key] = value.removeprefix(" ")
        elif fields:
            yield Event(name=fields["event"], version=int(fields["id"]), data=json.loads(fields["data"]))
            fields = {}
