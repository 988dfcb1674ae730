"""Tests that spans reach an OTLP collector, and that an unavailable or faulty collector does not affect the app."""

import logging
import threading
import time
from collections.abc import Iterator
from http import HTTPStatus

import pytest
from opentelemetry.sdk.trace.export import SpanExporter, SpanExportResult
from opentelemetry.trace import SpanKind

from app import tracing
from app.tracing import names, sdk
from app.tracing.spans import start_span
from tests.common.app.fakes import SpanRecorder
from tests.common.collector import Collector
from tests.common.platforms import closed_port

TRACE = "0af7651916cd43dd8448eb211c80319c"
SPAN = "07ad6b7169203331"
TRACEPARENT = f"00-{TRACE}-{SPAN}-01"


@pytest.fixture
def collector() -> Iterator[Collector]:
    with Collector() as running:
        yield running


@pytest.fixture(autouse=True)
def _reset_tracing() -> Iterator[None]:
    yield
    tracing.close()
    logging.getLogger(sdk.OTLPSpanExporter.__module__).setLevel(logging.NOTSET)


@pytest.mark.parametrize("end", ["", "/"])
def test_spans_arrive_at_the_collector(collector: Collector, end: str) -> None:
    before = time.time_ns()
    tracing.configure_tracing("scan-api", collector.endpoint + end)
    with (
        start_span(
            "POST /classify/async", SpanKind.SERVER, {names.TASK_ID: "t-1", names.ATTEMPT: 2**40}, parent=TRACEPARENT
        ),
        start_span("inner", links=[TRACEPARENT]) as inner,
    ):
        inner.set_outcome("failed", is_fault=True)
    tracing.close()

    server, child = collector.of_trace(TRACE)
    assert (server.service, server.name, server.parent_id) == ("scan-api", "POST /classify/async", SPAN)
    assert (child.name, child.parent_id) == ("inner", server.span_id)
    assert (server.kind, child.kind) == (2, 1), "the span kinds are not SERVER and INTERNAL"
    assert server.attributes == {"eco2.task_id": "t-1", "eco2.attempt": 2**40}
    assert child.attributes == {"eco2.outcome": "failed"}
    assert child.links == {(TRACE, SPAN)}
    assert before <= server.begun <= child.begun <= time.time_ns()


def test_export_failure_is_logged_once_per_outage(
    collector: Collector, span_recorder: SpanRecorder, caplog: pytest.LogCaptureFixture, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(sdk, "_EXPORT_SECONDS", 0.1)
    with start_span("root"):
        pass
    batch = span_recorder.all()
    exporter = sdk.create_otlp_exporter(collector.endpoint)

    def lines_of_a_failure() -> int:
        caplog.clear()
        collector.status = HTTPStatus.SERVICE_UNAVAILABLE
        assert exporter.export(batch) is SpanExportResult.FAILURE
        return len(caplog.records)

    assert lines_of_a_failure() > 0
    assert lines_of_a_failure() == 0, "the same outage was logged again"
    collector.status = HTTPStatus.OK
    assert exporter.export(batch) is SpanExportResult.SUCCESS
    assert lines_of_a_failure() > 0


def test_export_error_log_hides_password(caplog: pytest.LogCaptureFixture, span_recorder: SpanRecorder) -> None:
    with start_span("root"):
        pass
    exporter = sdk.create_otlp_exporter(f"http://me:hidden@127.0.0.1:{closed_port()}")
    assert exporter.export(span_recorder.all()) is SpanExportResult.FAILURE
    assert "refused" in caplog.text
    assert "hidden" not in caplog.text


def test_unresponsive_collector_does_not_block(monkeypatch: pytest.MonkeyPatch) -> None:
    may_answer = threading.Event()
    answers = []

    class StuckExporter(SpanExporter):
        def export(self, spans):
            answers.append(may_answer.wait(300))
            return SpanExportResult.FAILURE

    monkeypatch.setattr(sdk, "create_otlp_exporter", lambda _: StuckExporter())
    threads = set(threading.enumerate())
    tracing.configure_tracing("scan-api", "http://collector.invalid")
    for number in range(3000):
        with start_span(f"span {number}"):
            pass
    tracing.close()
    assert answers == [], "the caller has waited for the collector"
    may_answer.set()
    for thread in set(threading.enumerate()) - threads:
        thread.join(60)
        assert not thread.is_alive()
