"""Caches the API objects of one kind with list and watch. It uses only the standard library.

Each watch is renewed after ``_WATCH_SECONDS``. A slightly longer read timeout can therefore detect a connection that
has died silently, for example because the node's network was cut.
"""

import json
import threading
import time
from collections.abc import Callable, Mapping
from contextlib import closing
from http import HTTPStatus
from http.client import HTTPConnection, HTTPException, HTTPResponse
from typing import Any

from eco2._base.console import say

Object = Mapping[str, Any]
Connect = Callable[[float], HTTPConnection]
"""Returns a connection. The argument is the socket timeout in seconds."""

_WATCH_SECONDS = 20
_SILENCE_SECONDS = _WATCH_SECONDS + 5
_RETRY_SECONDS = 0.3
_REQUEST_SECONDS = 3
_SHOWN_BYTES = 300


class WatchExpired(Exception):
    """The resource version from which the watch resumes has expired, so the objects must be listed again."""


class ApiError(Exception):
    """The server returned an error, for example because the RBAC roles do not exist yet."""


class Watcher:
    """Keeps ``objects`` up to date in a background thread, across restarts of the API server."""

    def __init__(self, path: str, connect: Connect, changed: Callable[[], None]) -> None:
        """The background thread calls ``changed`` after each change."""
        self.objects: dict[tuple[str, str], Object] = {}
        """The objects, keyed by namespace and name."""
        self.version = ""
        """The resource version from which the watch resumes, or "" if the objects must be listed first."""
        self._path = path
        self._connect = connect
        self._changed = changed
        self._last_logged = ""

    def start(self) -> None:
        """Start the background thread, which runs until the process exits."""
        threading.Thread(target=self.run, name=self._path, daemon=True).start()

    def run(self) -> None:
        """List and watch forever, retrying after server and connection errors."""
        while True:
            try:
                self.list_and_watch()
                self._last_logged = ""
            except WatchExpired:
                self.version = ""
            except (ApiError, OSError, HTTPException, ValueError) as error:
                self._log_once(f"{self._path}: {type(error).__name__}: {error}")
                time.sleep(_RETRY_SECONDS)

    def list_and_watch(self) -> None:
        """List the objects if necessary, then watch until the server closes the stream. Errors propagate."""
        with closing(self._connect(_SILENCE_SECONDS)) as connection:
            if not self.version:
                listed = json.load(_send_get(connection, self._path))
                self.objects = {_object_key(obj): obj for obj in listed["items"]}
                self.version = listed["metadata"]["resourceVersion"]
                self._changed()
            since = f"resourceVersion={self.version}&allowWatchBookmarks=true&timeoutSeconds={_WATCH_SECONDS}"
            stream = _send_get(connection, f"{self._path}?watch=true&{since}")
            while line := stream.readline():
                self._apply_event(json.loads(line))

    def _apply_event(self, event: Object) -> None:
        """Apply one watch event. Raises ``WatchExpired`` for every error event, whatever its cause."""
        kind = event["type"]
        obj = event["object"]
        if kind == "ERROR":
            raise WatchExpired(obj.get("message", str(obj)))
        self.version = obj["metadata"]["resourceVersion"]
        if kind == "BOOKMARK":
            return
        if kind == "DELETED":
            self.objects.pop(_object_key(obj), None)
        else:
            self.objects[_object_key(obj)] = obj
        self._changed()

    def _log_once(self, line: str) -> None:
        if line != self._last_logged:
            say(line)
            self._last_logged = line


def patch_object(connect: Connect, path: str, changes: Object) -> None:
    """Apply a JSON merge patch to one object. Raises ``ApiError``, ``OSError`` or ``HTTPException``."""
    with closing(connect(_REQUEST_SECONDS)) as connection:
        headers = {"Content-Type": "application/merge-patch+json"}
        connection.request("PATCH", path, body=json.dumps(changes), headers=headers)
        _raise_for_status(connection.getresponse())


def _send_get(connection: HTTPConnection, path: str) -> HTTPResponse:
    connection.request("GET", path, headers={"Accept": "application/json"})
    return _raise_for_status(connection.getresponse())


def _raise_for_status(answer: HTTPResponse) -> HTTPResponse:
    if answer.status == HTTPStatus.GONE:
        raise WatchExpired
    if answer.status != HTTPStatus.OK:
        raise ApiError(f"{answer.status} {answer.read(_SHOWN_BYTES).decode(errors='replace').strip()}")
    return answer


def _object_key(obj: Object) -> tuple[str, str]:
    metadata = obj["metadata"]
    return metadata.get("namespace", ""), metadata["name"]
