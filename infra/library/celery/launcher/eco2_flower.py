"""Requires Flower's login for every page but its health check, and serves its metrics on a port of their own.

Flower serves its metrics without a login. They name tasks and workers, and no route leads to the second port.
"""

import hmac
import os
from base64 import b64encode
from typing import Any

from flower.app import Flower  # type: ignore[import-not-found]
from flower.views.monitor import Healthcheck, Metrics  # type: ignore[import-not-found]
from tornado.httpserver import HTTPServer  # type: ignore[import-not-found]
from tornado.routing import Router  # type: ignore[import-not-found]
from tornado.web import RequestHandler  # type: ignore[import-not-found]


class _LoginRequired(RequestHandler):  # type: ignore[misc]
    def check_xsrf_cookie(self) -> None:
        """Every request gets the same answer."""

    def prepare(self) -> None:
        self.set_status(401)
        self.set_header("WWW-Authenticate", 'Basic realm="flower"')
        self.finish()


class _MetricsRouter(Router):  # type: ignore[misc]
    def __init__(self, flower: Any) -> None:
        self._flower = flower

    def find_handler(self, request: Any, **_: Any) -> Any:
        return self._flower.get_handler_delegate(request, Metrics)


def install() -> None:
    find_handler, start = Flower.find_handler, Flower.start

    def find_permitted_handler(flower: Any, request: Any, **options: Any) -> Any:
        found = find_handler(flower, request, **options)
        if found.handler_class is Healthcheck or _has_login(request, flower.options.basic_auth or []):
            return found
        return flower.get_handler_delegate(request, _LoginRequired)

    def start_with_metrics(flower: Any) -> None:
        HTTPServer(_MetricsRouter(flower)).listen(int(os.environ["ECO2_METRICS_PORT"]))
        start(flower)

    Flower.find_handler = find_permitted_handler
    Flower.start = start_with_metrics


def _has_login(request: Any, logins: list[str]) -> bool:
    given = request.headers.get("Authorization", "").encode()
    return any(hmac.compare_digest(given, b"Basic " + b64encode(login.encode())) for login in logins)
