"""One scan by the API, from the POST to its end."""

import json
import threading
import time
import uuid
from dataclasses import dataclass, field
from http import HTTPStatus
from http.client import HTTPException
from pathlib import Path
from typing import Any
from urllib.error import HTTPError
from urllib.parse import urlsplit
from urllib.request import ProxyHandler, Request, build_opener

from lab.errors import LabError

_SCAN_SECONDS = 600
_ANSWER_SECONDS = 60
_POLL_SECONDS = 0.5
_RETRY_SECONDS = 2
_PHOTO_BYTES = 10 * 1024 * 1024
"""The API closes the connection on more, before urllib has read why."""
_ABOUT_THE_PHOTO = (413, 415, 422)
_PASSING = (429, 502, 503, 504)


class ScanFailed(Exception):
    """This photo has no answer; others may get one."""


@dataclass(frozen=True)
class Client:
    """For several threads."""

    url: str
    token: str = field(repr=False)
    closed: threading.Event = field(default_factory=threading.Event)
    """Once it is set, nobody waits any more."""

    def __post_init__(self) -> None:
        if urlsplit(self.url).scheme not in ("http", "https"):
            raise LabError(f"the API's address begins with http:// or https:// (got {self.url!r})")
        if not (self.token.isascii() and self.token.isprintable()):
            raise LabError("TOKEN has characters that no access token has")

    def scan(self, photo: Path) -> str | None:
        """The name of the answer's rule; None for an answer without one. Raises ``ScanFailed`` or ``LabError``."""
        end = time.monotonic() + _SCAN_SECONDS
        status_url = self.url + self._ask(self._post(photo), end)["status_url"]
        while True:
            self._pause(_POLL_SECONDS, end)
            match self._ask(Request(status_url), end):
                case {"status": "completed", "result": {"rule": str() | None as rule}}:
                    return rule
                case {"status": "failed", "error": {"code": code}}:
                    raise ScanFailed(code)

    def _post(self, photo: Path) -> Request:
        try:
            if photo.stat().st_size > _PHOTO_BYTES:
                raise ScanFailed("The photo has more than 10 MB.")
            content = photo.read_bytes()
        except OSError as error:
            raise ScanFailed(error.strerror) from error
        key = uuid.uuid4().hex
        head = f'--{key}\r\nContent-Disposition: form-data; name="image"; filename="photo"\r\n\r\n'
        headers = {"Content-Type": f"multipart/form-data; boundary={key}", "Idempotency-Key": key}
        return Request(f"{self.url}/classify/async", head.encode() + content + f"\r\n--{key}--\r\n".encode(), headers)

    def _ask(self, request: Request, end: float) -> Any:
        user = ("Authorization", f"Bearer {self.token}") if self.token else ("X-User-ID", "accuracy")
        request.add_unredirected_header(*user)
        is_local = urlsplit(self.url).hostname in ("localhost", "127.0.0.1", "::1")
        opener = build_opener(ProxyHandler({} if is_local else None))
        while True:
            try:
                with opener.open(request, timeout=_ANSWER_SECONDS) as response:
                    return json.load(response)
            except HTTPError as error:
                if error.code not in _PASSING:
                    raise self._refusal(error) from error
            except (OSError, HTTPException, ValueError) as error:
                raise LabError(f"no API answers at {self.url} ({error}): start it, or name it by --url") from error
            self._pause(_RETRY_SECONDS, end)

    def _refusal(self, error: HTTPError) -> Exception:
        is_problem = error.headers.get_content_type() == "application/problem+json"
        detail = json.load(error).get("detail") if is_problem else error.reason
        if error.code in _ABOUT_THE_PHOTO:
            return ScanFailed(detail)
        hint = " Put an access token into the variable TOKEN." if error.code == HTTPStatus.UNAUTHORIZED else ""
        return LabError(f"{self.url} answers {error.code}: {detail}{hint}")

    def _pause(self, seconds: float, end: float) -> None:
        if self.closed.wait(seconds) or time.monotonic() > end:
            raise LabError(f"a scan has not ended within {_SCAN_SECONDS} s; the log of scan-worker says why")
