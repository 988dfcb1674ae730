"""A trace collector that tests start on demand."""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler
from typing import Any

from opentelemetry.proto.collector.trace.v1.trace_service_pb2 import ExportTraceServiceRequest

from app.tracing import names
from tests.common.servers import LocalServer, QuietServer

NAMES = frozenset(value for name, value in vars(names).items() if name.isupper())
"""All attribute names that a span may have."""

LAB = ("10.89.0.1", 4318)
"""This machine's address on the lab's bridge, which pods can reach outside the cluster, and the collector's port."""
SETTINGS = {"otlpEndpoint": "http://{}:{}".format(*LAB), "otlpCidrs": f"{LAB[0]}/32"}
"""The settings that make the lab's dev stack send its traces to that address."""


@dataclass(frozen=True, kw_only=True)
class Span:
    """A received span. IDs are hexadecimal, and ``parent_id`` is empty for a root span."""

    service: str
    name: str
    kind: int
    trace_id: str
    span_id: str
    parent_id: str
    begun: int
    attributes: Mapping[str, str | int]
    links: frozenset[tuple[str, str]]
    """Pairs of a trace ID and a span ID."""


class Collector(LocalServer):
    """Receives OTLP over HTTP during the block. If ``status`` is not 200, it rejects all requests."""

    def __init__(self, host: str = "127.0.0.1", port: int = 0) -> None:
        self.bodies: list[bytes] = []
        self.status = HTTPStatus.OK
        collector = self

        class Handler(BaseHTTPRequestHandler):
            def do_POST(self) -> None:
                body = _body(self)
                status = collector.status if self.path == "/v1/traces" else HTTPStatus.NOT_FOUND
                if status is HTTPStatus.OK:
                    collector.bodies.append(body)
                self.send_response(status)
                self.send_header("Content-Length", "0")
                self.end_headers()

            def log_message(self, format: str, *args: object) -> None: ...

        self.server = QuietServer((host, port), Handler)
        self.endpoint = f"http://{host}:{self.server.server_port}"

    @property
    def spans(self) -> list[Span]:
        return [span for body in list(self.bodies) for span in _spans(body)]

    def of_trace(self, trace_id: str) -> list[Span]:
        """Returns a trace's spans, sorted by start time."""
        return sorted((span for span in self.spans if span.trace_id == trace_id), key=lambda span: span.begun)

    def linked_to(self, trace_id: str, span_id: str) -> list[Span]:
        return [span for span in self.spans if (trace_id, span_id) in span.links]


def _body(request: BaseHTTPRequestHandler) -> bytes:
    """Reads a body with a Content-Length (the application's services) or with chunked encoding (Envoy)."""
    if length := request.headers["Content-Length"]:
        return request.rfile.read(int(length))
    pieces = []
    while size := int(request.rfile.readline(), 16):
        pieces.append(request.rfile.read(size))
        request.rfile.readline()
    request.rfile.readline()
    return b"".join(pieces)


def _spans(body: bytes) -> Iterator[Span]:
    for of_resource in ExportTraceServiceRequest.FromString(body).resource_spans:
        service = _values(of_resource.resource.attributes)["service.name"]
        for span in (span for of_scope in of_resource.scope_spans for span in of_scope.spans):
            yield Span(
                service=service,
                name=span.name,
                kind=span.kind,
                trace_id=span.trace_id.hex(),
                span_id=span.span_id.hex(),
                parent_id=span.parent_span_id.hex(),
                begun=span.start_time_unix_nano,
                attributes=_values(span.attributes),
                links=frozenset((link.trace_id.hex(), link.span_id.hex()) for link in span.links),
            )


def _values(attributes: Iterable[Any]) -> dict[str, Any]:
    return {attribute.key: getattr(attribute.value, attribute.value.WhichOneof("value")) for attribute in attributes}
