"""An API client that submits a photo and follows its scan to the end."""

import json
import os
import sys
import threading
import time
import uuid
from collections.abc import Callable, Iterator
from contextlib import nullcontext, suppress
from dataclasses import dataclass, field
from functools import cached_property
from http import HTTPStatus
from http.client import HTTPException
from pathlib import Path
from typing import Any
from urllib.error import HTTPError
from urllib.parse import urlsplit
from urllib.request import OpenerDirector, ProxyHandler, Request, build_opener

from eco2._base.errors import CliError
from eco2._base.paths import Checkout
from eco2._cli.containers import variables

Status = dict[str, Any]
"""A response of ``GET /task/{task_id}/status``."""

STDIN = Path("-")
"""This object stands for the standard input. An equal path, such as ./-, is an ordinary file."""

_SCAN_SECONDS = 600
_SCAN_MODEL_TIMEOUTS = 10
"""A scan may take this many of the deployment's model timeouts, if that is longer than ``_SCAN_SECONDS``."""
_REWARD_SECONDS = 30
_ANSWER_SECONDS = 60
_POLL_SECONDS = 0.25
_RETRY_SECONDS = 2
_PHOTO_BYTES = 10 * 1024 * 1024
"""For a larger photo, the API closes the connection before urllib has read the reason."""
_RESPONSE_BYTES = 1024 * 1024
_PHOTO_ERROR_STATUSES = (413, 415, 422)
_TEMPORARY = (429, 502, 503, 504)


class ScanFailed(Exception):
    """This photo got no answer, but other photos may get one."""

    def __init__(self, code: str, message: str, partial_result: dict[str, Any] | None = None) -> None:
        super().__init__(message)
        self.code = code
        self.partial_result = partial_result


class DailyLimitReached(CliError):
    """The API accepts no more photos from this user today. Accepted scans still complete."""


@dataclass(frozen=True)
class Client:
    """Several threads may share one client."""

    checkout: Checkout
    url: str
    user: str
    """The user's id, which is sent only if there is no token."""
    token: str = field(repr=False)
    language: str
    report_wait: Callable[[str], None]
    """Receives the reason whenever the API asks the client to retry."""
    closed: threading.Event = field(default_factory=threading.Event)
    """Set it to stop all waiting."""

    def submit_and_poll(self, photo: Path, *, until_reward: bool = False) -> Iterator[Status]:
        """Submits a photo and yields each polled status. The last one is that of the completed scan.

        With ``until_reward``, it goes on until the reward is decided, but for at most ``_REWARD_SECONDS``. Raises
        ``ScanFailed`` or ``CliError``.
        """
        deadline = time.monotonic() + _SCAN_SECONDS
        request = Request(
            self.url
            + self._request_with_retries(self._build_upload_request(photo), "status_url", deadline)["status_url"]
        )
        while (status := self._request_with_retries(request, "status", deadline))["status"] != "completed":
            if status["status"] == "failed":
                raise ScanFailed(status["error"]["code"], status["error"]["message"], status.get("partial_result"))
            yield status
            self._pause_or_time_out(_POLL_SECONDS, deadline)
        yield status
        due = time.monotonic() + _REWARD_SECONDS
        while until_reward and status["result"]["reward"]["status"] == "pending" and time.monotonic() < due:
            self.closed.wait(_POLL_SECONDS)
            yield (status := self._request_with_retries(request, "status", due + _ANSWER_SECONDS))

    def _build_upload_request(self, photo: Path) -> Request:
        try:
            with nullcontext(sys.stdin.buffer) if photo is STDIN else photo.open("rb") as file:
                content = file.read(_PHOTO_BYTES + 1)
        except OSError as error:
            raise ScanFailed("unreadable-file", f"The file cannot be read: {error.strerror}.") from error
        if len(content) > _PHOTO_BYTES:
            raise ScanFailed("too-large", "The photo is larger than 10 MB. Save it at a smaller size.")
        key = uuid.uuid4().hex
        head = f'--{key}\r\nContent-Disposition: form-data; name="image"; filename="photo"\r\n\r\n'
        headers = {"Content-Type": f"multipart/form-data; boundary={key}", "Idempotency-Key": key}
        return Request(f"{self.url}/classify/async", head.encode() + content + f"\r\n--{key}--\r\n".encode(), headers)

    def _request_with_retries(self, request: Request, expected_field: str, deadline: float) -> dict[str, Any]:
        """Returns the response's document, and retries while the API is temporarily unavailable."""
        request.add_header("Accept-Language", self.language)
        if self.token:
            request.add_unredirected_header("Authorization", f"Bearer {self.token}")
        else:
            # urllib encodes headers in Latin-1, and the API reads this one as UTF-8.
            request.add_unredirected_header("X-User-ID", self.user.encode().decode("latin-1"))
        opener = self._build_opener()
        while True:
            try:
                with opener.open(request, timeout=_ANSWER_SECONDS) as response:
                    document = _read_response_json(response)
            except HTTPError as error:
                self.report_wait(self._reason_to_retry(error))
                self._pause_or_time_out(_RETRY_SECONDS, deadline)
                continue
            except (OSError, HTTPException, ValueError) as error:
                raise CliError(
                    f"cannot reach the API at {self.url} ({getattr(error, 'reason', error)}). "
                    f"Start it with `{self.checkout.command('run')}`, or pass its address with --url"
                ) from error
            if expected_field not in document:
                raise CliError(f"the server at {self.url} is not the Eco² API. Pass the API's address with --url")
            return document

    def _build_opener(self) -> OpenerDirector:
        is_local = urlsplit(self.url).hostname in ("localhost", "127.0.0.1", "::1")
        return build_opener(ProxyHandler({} if is_local else None))

    def _reason_to_retry(self, error: HTTPError) -> str:
        """Returns the API's explanation of a temporary error, and raises any other error."""
        with error:
            problem = _read_response_json(error)
        code = str(problem.get("type")).rpartition(":")[2]
        detail = str(problem.get("detail", error.reason))
        if code == "too-many-scans-per-day":
            raise DailyLimitReached(
                f"{detail} The limit is USER_SCANS_PER_DAY, or eco2:userScansPerDay in a stack."
            ) from error
        if error.code in _TEMPORARY:
            return detail
        if error.code in _PHOTO_ERROR_STATUSES:
            raise ScanFailed(code, detail) from error
        hint = " Set the variable TOKEN to a valid access token." if error.code == HTTPStatus.UNAUTHORIZED else ""
        raise CliError(f"{self.url} answered with status {error.code}: {detail}{hint}") from error

    def _pause_or_time_out(self, seconds: float, deadline: float) -> None:
        if self.closed.wait(seconds):
            raise CliError("the scan was interrupted")
        if (overdue := time.monotonic() - deadline) > 0 and _SCAN_SECONDS + overdue > self._scan_seconds:
            raise CliError(f"the scan did not finish within {self._scan_seconds:g} s. Check the log of scan-worker")

    @cached_property
    def _scan_seconds(self) -> float:
        """How long a scan may take with this deployment."""
        with (
            suppress(OSError, HTTPException),
            self._build_opener().open(f"{self.url}/features", timeout=_ANSWER_SECONDS) as response,
        ):
            if isinstance(timeout := _read_response_json(response).get("model_timeout_seconds"), int | float):
                return max(_SCAN_SECONDS, _SCAN_MODEL_TIMEOUTS * timeout)
        return _SCAN_SECONDS


def connect_to_api(
    checkout: Checkout, url: str | None, *, user: str, language: str, report_wait: Callable[[str], None]
) -> Client:
    """Returns a client for ``url``, or for the API that `run` starts. It reads TOKEN. Raises ``CliError``."""
    if not url:
        ports = variables.get_published_ports(
            variables.read_variables(checkout.folder / variables.NAME), checkout.root / "compose.yaml"
        )
        url = f"http://localhost:{ports['API_PORT']}"
    if not _is_http(url):
        raise CliError(f"--url must be an address such as http://localhost:8000 (got {url!r})")
    if not user.isprintable():
        raise CliError(f"--user must not contain control characters (got {user!r})")
    token = os.environ.get("TOKEN", "").strip().removeprefix("Bearer ")
    if not (token.isascii() and token.isprintable()):
        raise CliError("TOKEN contains characters other than printable ASCII. Set it to the access token alone")
    return Client(checkout, url.rstrip("/"), user, token, language, report_wait)


def _is_http(url: str) -> bool:
    try:
        parts = urlsplit(url)
    except ValueError:
        return False
    return parts.scheme in ("http", "https") and bool(parts.hostname)


def _read_response_json(response: Any) -> dict[str, Any]:
    """Returns the JSON object in a response, or an empty one."""
    with suppress(ValueError):
        if isinstance(document := json.loads(response.read(_RESPONSE_BYTES)), dict):
            return document
    return {}
