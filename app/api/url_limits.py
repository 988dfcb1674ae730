"""Refuses URLs that are expensive to decode.

The server and the framework decode each escape, parameter and path segment in Python, on the event loop. A URL's length
alone costs little, so only the gateway limits it.
"""

from http import HTTPStatus

from starlette.types import ASGIApp, Receive, Scope, Send
from uvicorn.protocols.http.httptools_impl import HttpToolsProtocol

from app.api.problems import build_problem_response
from app.domain.problem import Problem

_ESCAPES_MAX = 2000
"""The longest search text needs 400."""
_SEPARATORS_MAX = 100

_REFUSAL = Problem(
    HTTPStatus.REQUEST_URI_TOO_LONG,
    "url-too-long",
    f"The URL is too long. The limits are {_ESCAPES_MAX:,} percent-encoded bytes, "
    f"and {_SEPARATORS_MAX} path segments and parameters.",
)


class UrlLimitMiddleware:
    """Responds with 414 before the framework reads the URL."""

    def __init__(self, app: ASGIApp) -> None:
        self._app = app

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        is_refused = scope["type"] == "http" and _exceeds_limits(scope)
        respond = build_problem_response(_REFUSAL) if is_refused else self._app
        await respond(scope, receive, send)


def _exceeds_limits(scope: Scope) -> bool:
    query = scope["query_string"]
    escapes: int = scope["raw_path"].count(b"%") + query.count(b"%")
    separators: int = scope["path"].count("/") + query.count(b"&")
    return escapes > _ESCAPES_MAX or separators > _SEPARATORS_MAX


class UrlLimitProtocol(HttpToolsProtocol):
    """Keeps uvicorn from decoding a path that the middleware will refuse."""

    def on_headers_complete(self) -> None:
        if self.url.count(b"%") > _ESCAPES_MAX:
            # uvicorn leaves a query undecoded.
            self.url = b"/?" + b"%" * (_ESCAPES_MAX + 1)
        super().on_headers_complete()
