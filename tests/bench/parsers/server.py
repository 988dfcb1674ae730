"""Runs the API's real server in a thread. Its stores are fakes, because their time would flatter the ratios."""

import http.client
import logging
import os
import socket
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager, nullcontext, suppress

import uvicorn

from app.api.__main__ import create_server_config
from tests.common.app.fakes import ENVIRONMENT, create_app_with_fakes


class Api:
    def __init__(self, address: tuple[str, int], loop_thread: int) -> None:
        self._address = address
        self._loop_clock = time.pthread_getcpuclockid(loop_thread)

    def send(self, request: bytes) -> str:
        """Sends a raw request, and returns the status of the response."""
        with socket.create_connection(self._address, timeout=600) as connection:
            with suppress(ConnectionError):
                connection.sendall(request)
            response = http.client.HTTPResponse(connection)
            response.begin()
            response.read()
            return str(response.status)

    def loop_seconds(self) -> float:
        """Returns the CPU time of the event loop, which excludes the decoding of photos."""
        return time.clock_gettime(self._loop_clock)

    def all_seconds(self) -> float:
        """Returns the CPU time of all threads except the client's."""
        return time.process_time() - time.thread_time()


@contextmanager
def run_api() -> Iterator[Api]:
    os.environ.update(ENVIRONMENT)
    logging.disable(logging.WARNING)
    with create_app_with_fakes() as (app, services), socket.create_server(("127.0.0.1", 0)) as listener:
        app.router.lifespan_context = lambda _: nullcontext({"services": services})
        server = uvicorn.Server(create_server_config(app, port=0))
        thread = threading.Thread(target=server.run, args=([listener],))
        thread.start()
        try:
            yield Api(listener.getsockname(), thread.ident or 0)
        finally:
            server.should_exit = True
            thread.join()
