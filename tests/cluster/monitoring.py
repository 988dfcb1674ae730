"""A client for the lab's Prometheus, and a receiver for its Alertmanager."""

import json
from dataclasses import dataclass
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import httpx

from tests.common.clients import Json
from tests.common.collector import LAB
from tests.common.servers import LocalServer

RECEIVER = (LAB[0], 9095)
WEBHOOK = "/webhook/token-of-the-test"
SLACK = "/slack/token-of-the-test"
RUNBOOKS = "https://docs.example/runbooks.md"
ALERT_URLS = {
    "alertWebhookUrl": "http://{}:{}{}".format(*RECEIVER, WEBHOOK),
    "alertSlackUrl": "http://{}:{}{}".format(*RECEIVER, SLACK),
}
"""The secret settings that make a lab stack send its alerts to ``Receiver``."""
ALERTING = {
    "alertReceiverCidrs": f"{RECEIVER[0]}/32",
    "alertReceiverPorts": str(RECEIVER[1]),
    "alertRunbooks": RUNBOOKS,
}
"""The plain settings that go with ``ALERT_URLS``."""


class Receiver(LocalServer):
    """Receives Alertmanager's notifications during the block, and responds as Slack does."""

    def __init__(self) -> None:
        self._messages: list[tuple[str, Json]] = []
        messages = self._messages

        class Handler(BaseHTTPRequestHandler):
            def do_POST(self) -> None:
                messages.append((self.path, json.loads(self.rfile.read(int(self.headers["Content-Length"])))))
                self.send_response(HTTPStatus.OK)
                self.end_headers()
                self.wfile.write(b"ok")

            def log_message(self, format: str, *args: object) -> None: ...

        self.server = ThreadingHTTPServer(RECEIVER, Handler)

    def webhooks(self, alert: str, status: str) -> list[Json]:
        bodies = [body for path, body in list(self._messages) if path == WEBHOOK]
        return [body for body in bodies if (body["groupLabels"]["alertname"], body["status"]) == (alert, status)]

    def in_slack(self, title: str) -> list[Json]:
        attachments = [body["attachments"][0] for path, body in list(self._messages) if path == SLACK]
        return [attachment for attachment in attachments if attachment["title"] == title]


@dataclass(frozen=True)
class Prometheus:
    http: httpx.Client

    def get(self, path: str, **parameters: str) -> Json:
        response = self.http.get(f"/api/v1/{path}", params=parameters)
        assert response.status_code == 200, response.text
        found: Json = response.json()["data"]
        return found

    def values(self, query: str) -> list[float]:
        """Runs an instant query and returns one value per series."""
        return [float(item["value"][1]) for item in self.get("query", query=query)["result"]]

    def targets(self) -> list[Json]:
        active: list[Json] = self.get("targets", state="active")["activeTargets"]
        return active

    def rules(self) -> list[Json]:
        return [rule for group in self.get("rules")["groups"] for rule in group["rules"]]

    def alerts(self) -> list[Json]:
        found: list[Json] = self.get("alerts")["alerts"]
        return found

    def firing(self) -> set[str]:
        """Returns the names of the firing alerts."""
        return {alert["labels"]["alertname"] for alert in self.alerts() if alert["state"] == "firing"}
