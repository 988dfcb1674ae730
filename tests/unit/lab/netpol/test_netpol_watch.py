"""Tests list and watch against a scripted API server."""

import json
import threading
from http.client import HTTPConnection
from http.server import BaseHTTPRequestHandler
from typing import Any

import pytest

from lab.netpol.watch import ApiError, Object, Watcher, WatchExpired
from tests.common.servers import QuietServer


def k8s_object(name: str, version: str) -> Object:
    return {"metadata": {"namespace": "shop", "name": name, "resourceVersion": version}}


def listing(version: str, *objects: Object) -> tuple[int, list[Any]]:
    return 200, [{"metadata": {"resourceVersion": version}, "items": objects}]


def event(kind: str, name: str, version: str) -> Object:
    return {"type": kind, "object": k8s_object(name, version)}


class Server:
    """A server that sends the next of its answers (status and lines) to each request, and records the paths."""

    def __init__(self, *answers: tuple[int, list[Any]]) -> None:
        self.requests: list[str] = []
        requests = self.requests
        left = list(answers)

        class Handler(BaseHTTPRequestHandler):
            def do_GET(self) -> None:
                requests.append(self.path)
                status, lines = left.pop(0)
                body = "".join(json.dumps(line) + "\n" for line in lines).encode()
                self.send_response(status)
                self.send_header("Content-Length", str(len(body)))
                self.end_headers()
                self.wfile.write(body)

            def log_message(self, format: str, *arguments: object) -> None:
                pass

        self.http = QuietServer(("127.0.0.1", 0), Handler)
        self._thread = threading.Thread(target=self.http.serve_forever, args=(0.01,))

    def __enter__(self) -> "Server":
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.http.shutdown()
        self.http.server_close()
        self._thread.join()

    def watcher(self, changes: list[int] | None = None) -> Watcher:
        port = self.http.server_port
        count = changes if changes is not None else []
        return Watcher("/pods", lambda seconds: HTTPConnection("127.0.0.1", port, timeout=60), lambda: count.append(1))


def names(watcher: Watcher) -> list[str]:
    return sorted(obj["metadata"]["name"] for obj in watcher.objects.values())


def test_watch_starts_from_list_and_applies_events() -> None:
    events = [event("ADDED", "c", "6"), event("DELETED", "a", "7"), event("MODIFIED", "b", "8")]
    changes: list[int] = []
    with Server(listing("5", k8s_object("a", "1"), k8s_object("b", "2")), (200, events)) as server:
        watcher = server.watcher(changes)
        watcher.list_and_watch()
    assert names(watcher) == ["b", "c"]
    assert "resourceVersion=5" in server.requests[1]
    assert len(changes) == 4, "expected one change for the list and one for each event"
    assert k8s_object("b", "8") in watcher.objects.values()
    assert watcher.version == "8"


def test_watch_resumes_without_relisting() -> None:
    bookmark = event("BOOKMARK", "", "9")
    changes: list[int] = []
    with Server(listing("5"), (200, [event("ADDED", "a", "6"), bookmark]), (200, [])) as server:
        watcher = server.watcher(changes)
        watcher.list_and_watch()
        watcher.list_and_watch()
    assert "watch=true&resourceVersion=9" in server.requests[2]
    assert (names(watcher), len(changes)) == (["a"], 2), "a bookmark counted as a change"


@pytest.mark.parametrize(
    "answer", [(410, []), (200, [{"type": "ERROR", "object": {"kind": "Status", "code": 410, "message": "too old"}}])]
)
def test_expired_resource_version_raises(answer: tuple[int, list[Any]]) -> None:
    with Server(listing("5"), answer) as server, pytest.raises(WatchExpired):
        server.watcher().list_and_watch()


def test_watcher_relists_on_expiry_and_retries_errors() -> None:
    class Over(Exception):
        """Raised to break out of an endless loop."""

    def changed() -> None:
        if names(watcher) == ["new", "newer"]:
            raise Over

    answers = (
        (403, [{"message": "no role yet"}]),
        listing("5", k8s_object("old", "1")),
        (410, []),
        listing("9", k8s_object("new", "9")),
        (200, [event("ADDED", "newer", "10")]),
    )
    with Server(*answers) as server:
        port = server.http.server_port
        watcher = Watcher("/pods", lambda seconds: HTTPConnection("127.0.0.1", port, timeout=60), changed)
        with pytest.raises(Over):
            watcher.run()
    assert server.requests[3] == "/pods"


def test_server_error_includes_message() -> None:
    with Server((403, [{"message": "no role yet"}])) as server, pytest.raises(ApiError, match=r"403.*no role yet"):
        server.watcher().list_and_watch()


def test_cached_objects_survive_server_outage() -> None:
    with Server(listing("5", k8s_object("a", "1")), (200, [])) as server:
        watcher = server.watcher()
        watcher.list_and_watch()
    with pytest.raises(OSError, match="refused"):
        watcher.list_and_watch()
    assert (names(watcher), watcher.version) == (["a"], "5")
