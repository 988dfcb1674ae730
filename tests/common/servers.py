"""Small local HTTP servers for tests."""

import json
import ssl
import sys
import threading
from collections.abc import Callable
from email.message import Message
from http.server import BaseHTTPRequestHandler, SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any, Self


class QuietServer(ThreadingHTTPServer):
    """Prints no traceback for a client that hangs up, which many tests cause on purpose."""

    def handle_error(self, request: Any, client_address: Any) -> None:
        if not isinstance(sys.exception(), ConnectionError | ssl.SSLError):
            super().handle_error(request, client_address)


class LocalServer:
    """Serves requests during the block."""

    server: ThreadingHTTPServer

    def __enter__(self) -> Self:
        threading.Thread(target=self.server.serve_forever, kwargs={"poll_interval": 0.01}, daemon=True).start()
        return self

    def __exit__(self, *_: object) -> None:
        self.server.shutdown()
        self.server.server_close()


class Downloads(LocalServer):
    """Serves a folder at ``url`` and records the requested paths. Used as a proxy, it forwards nothing."""

    def __init__(self, folder: Path) -> None:
        requests: list[str] = []

        class Handler(SimpleHTTPRequestHandler):
            def log_message(self, *_: object) -> None:
                pass

            def log_request(self, *_: object) -> None:
                requests.append(self.path)

        self.requests = requests
        self.server = QuietServer(("127.0.0.1", 0), lambda *request: Handler(*request, directory=folder))
        self.url = f"http://127.0.0.1:{self.server.server_port}"


class ScriptedApi(LocalServer):
    """Answers each request with the status and JSON document that ``respond`` returns for its path."""

    def __init__(self, respond: Callable[[str], tuple[int, object]]) -> None:
        headers: list[Message] = []

        class Handler(BaseHTTPRequestHandler):
            def log_message(self, *_: object) -> None:
                pass

            def do_GET(self) -> None:
                self.rfile.read(int(self.headers.get("Content-Length", 0)))
                headers.append(self.headers)
                status, document = respond(self.path)
                self.send_response(status)
                self.end_headers()
                self.wfile.write(json.dumps(document).encode())

            do_POST = do_GET

        self.headers = headers
        self.server = QuietServer(("127.0.0.1", 0), Handler)
        self.url = f"http://127.0.0.1:{self.server.server_port}"
