"""Keeps responses out of caches, unless their route allows caching."""

from starlette.types import ASGIApp, Message, Receive, Scope, Send

_HEADER = b"cache-control"


class NoStoreMiddleware:
    """Middleware that adds ``Cache-Control: no-store`` to each response without that header.

    It is the default, so that a new route cannot leave a user's data in a cache.
    """

    def __init__(self, app: ASGIApp) -> None:
        self._app = app

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        async def send_with_default(message: Message) -> None:
            if message["type"] == "http.response.start" and _HEADER not in dict(message["headers"]):
                message["headers"] = [*message["headers"], (_HEADER, b"no-store")]
            await send(message)

        await self._app(scope, receive, send_with_default)
