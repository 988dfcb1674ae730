"""Records spans with the OpenTelemetry SDK. This module is imported only if an endpoint is configured.

The provider is not registered globally, so instrumented libraries such as FastAPI emit no spans of their own.

The caller's traceparent and the collector control sampling. While the collector is unavailable, spans are dropped.
"""

import logging
import socket
from collections.abc import Sequence

from opentelemetry.exporter.otlp.proto.http.trace_exporter import OTLPSpanExporter
from opentelemetry.sdk.resources import Resource
from opentelemetry.sdk.trace import ReadableSpan, TracerProvider
from opentelemetry.sdk.trace.export import BatchSpanProcessor, SpanExporter, SpanExportResult
from pydantic import HttpUrl, TypeAdapter

_EXPORT_SECONDS = 5.0
"""The timeout for exporting one batch, including retries. The library logs a failure's cause when it retries."""


class _QuietExporter(OTLPSpanExporter):
    """Logs the first export failure, and then stays quiet until an export succeeds."""

    def export(self, spans: Sequence[ReadableSpan]) -> SpanExportResult:
        result = super().export(spans)
        library = logging.getLogger(OTLPSpanExporter.__module__)
        library.setLevel(logging.NOTSET if result is SpanExportResult.SUCCESS else logging.CRITICAL)
        return result


def create_otlp_exporter(endpoint: str) -> SpanExporter:
    """Returns an exporter for a base URL, as in OTEL_EXPORTER_OTLP_ENDPOINT. Raises ``ValueError``."""
    TypeAdapter(HttpUrl).validate_python(endpoint)
    return _QuietExporter(f"{endpoint.rstrip('/')}/v1/traces", timeout=_EXPORT_SECONDS)


def create_tracer_provider(service: str, exporter: SpanExporter) -> TracerProvider:
    """Returns a provider that buffers the service's spans in a bounded queue and exports them from a thread."""
    resource = Resource.create({"service.name": service, "service.instance.id": socket.gethostname()})
    # ``tracing.close`` shuts the provider down. The SDK's own exit handler would run later, or not at all.
    provider = TracerProvider(resource=resource, shutdown_on_exit=False)
    provider.add_span_processor(BatchSpanProcessor(exporter))
    return provider
