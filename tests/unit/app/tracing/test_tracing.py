"""Tests the spans' parents and attributes, and that tracing is fully disabled without an endpoint."""

import logging
import subprocess
import sys
import threading

import pytest
from opentelemetry.trace import SpanKind, StatusCode

from app import topology, tracing
from app.tracing import names
from app.tracing.messages import create_batch_span, process_span, publish_span, with_trace_link, with_traceparent
from app.tracing.spans import current_traceparent, start_span
from app.tracing.traceparent import read_traceparent
from tests.common.app.fakes import SpanRecorder

VISION = topology.VISION.queue
TRACE = "0af7651916cd43dd8448eb211c80319c"
SPAN = "b7ad6b7169203331"
TRACEPARENT = f"00-{TRACE}-{SPAN}-01"


def test_traceparent_is_parsed() -> None:
    assert read_traceparent(TRACEPARENT) == read_traceparent(f" {TRACEPARENT}\n") == TRACEPARENT
    assert read_traceparent(f"00-{TRACE}-{SPAN}-00") == f"00-{TRACE}-{SPAN}-00"


def test_future_traceparent_version_is_parsed() -> None:
    assert read_traceparent(f"01-{TRACE}-{SPAN}-03-more") == TRACEPARENT


@pytest.mark.parametrize(
    "garbage",
    [
        None,
        7,
        b"00-" + TRACE.encode(),
        "",
        "00",
        TRACEPARENT.upper(),
        f"{TRACEPARENT}-more",
        f"ff-{TRACE}-{SPAN}-01",
        f"00-{'0' * 32}-{SPAN}-01",
        f"00-{TRACE}-{'0' * 16}-01",
        f"00-{TRACE}-{SPAN}-0",
        f"00-{TRACE[:-1]}g-{SPAN}-01",
        f"01-{TRACE}-{SPAN}-01-{'x' * 600}",
        "٠" * 55,
    ],
)
def test_invalid_traceparent_is_ignored(garbage: object, span_recorder: SpanRecorder) -> None:
    assert read_traceparent(garbage) is None
    with start_span("whole", parent=garbage, links=[garbage]):
        pass
    root = span_recorder.finished()["whole"]
    assert root.parent is None
    assert not root.links


def test_disabled_tracing_does_not_import_sdk() -> None:
    script = """
import sys
from app import tracing
from app.tracing import messages, spans
tracing.configure_tracing("scan-api", "")
with messages.publish_span("exchange", "queue") as span:
    assert span.traceparent is None and spans.current_traceparent() is None
    assert messages.with_traceparent({"a": 1}, span) == {"a": 1}
tracing.close()
print([name for name in sys.modules if name.startswith(("opentelemetry.sdk", "opentelemetry.exporter"))])
"""
    result = subprocess.run([sys.executable, "-c", script], capture_output=True, text=True, check=True)
    assert result.stdout.strip() == "[]"


def test_disabled_tracing_reuses_noop_span() -> None:
    assert start_span("a", SpanKind.CLIENT, {names.TASK_ID: "x"}) is start_span("b", parent=TRACEPARENT)


@pytest.mark.parametrize("endpoint", ["hidden:4318", "ftp://hidden", "http://", "http://hidden:port", "//hidden"])
def test_invalid_endpoint_disables_tracing(endpoint: str, caplog: pytest.LogCaptureFixture) -> None:
    tracing.configure_tracing("scan-api", endpoint)
    assert start_span("a") is start_span("b")
    [line] = caplog.records
    assert line.levelno == logging.ERROR
    assert "hidden" not in line.getMessage(), "the log contains the endpoint, which may include a password"


def test_span_parent_is_explicit_current_or_none(span_recorder: SpanRecorder) -> None:
    with start_span("root") as root:
        assert current_traceparent() == root.traceparent
        with start_span("inner"):
            with start_span("elsewhere", parent=TRACEPARENT) as elsewhere:
                assert elsewhere.traceparent != TRACEPARENT
            assert current_traceparent() != root.traceparent
    assert current_traceparent() is None
    spans = span_recorder.finished()
    assert spans["root"].parent is None
    assert spans["inner"].parent == spans["root"].context
    parent = spans["elsewhere"].parent
    assert parent is not None
    assert (f"{parent.trace_id:032x}", f"{parent.span_id:016x}") == (TRACE, SPAN)
    assert spans["root"].context.trace_id == spans["inner"].context.trace_id != int(TRACE, 16)


def test_new_thread_starts_new_trace(span_recorder: SpanRecorder) -> None:
    def other() -> None:
        with start_span("other"):
            pass

    with start_span("root"):
        thread = threading.Thread(target=other)
        thread.start()
        thread.join()
    assert span_recorder.finished()["other"].parent is None


def test_unsampled_parent_is_not_recorded(span_recorder: SpanRecorder) -> None:
    with start_span("unwanted", parent=f"00-{TRACE}-{SPAN}-00") as unwanted:
        assert unwanted.traceparent is not None
        assert (unwanted.traceparent[:35], unwanted.traceparent[-2:]) == (f"00-{TRACE}", "00")
    assert not span_recorder.finished()


def test_span_records_only_exception_type(span_recorder: SpanRecorder) -> None:
    with pytest.raises(KeyError), start_span("failing"):
        raise KeyError("what a user has said")
    failing = span_recorder.finished()["failing"]
    assert failing.attributes == {names.OUTCOME: "KeyError"}
    assert failing.status.status_code is StatusCode.ERROR
    assert failing.status.description is None
    assert not failing.events, "the span records the exception's text, which may contain user data"


def test_exception_after_outcome_is_not_span_error(span_recorder: SpanRecorder) -> None:
    def end_as_celery_wants() -> None:
        with start_span("retried") as retried:
            retried.set_outcome("retried")
            raise RuntimeError

    with pytest.raises(RuntimeError):
        end_as_celery_wants()
    found = span_recorder.finished()["retried"]
    assert found.attributes == {names.OUTCOME: "retried"}
    assert found.status.status_code is StatusCode.UNSET


def test_message_continues_publisher_trace(span_recorder: SpanRecorder) -> None:
    with publish_span("scan.direct", VISION) as published:
        headers = with_traceparent({"other": 1, "traceparent": "before", "eco2-trace-link": TRACEPARENT}, published)
    assert headers == {"other": 1, "traceparent": published.traceparent}
    with process_span("scan.direct", VISION, headers, {names.ATTEMPT: 1}):
        pass
    spans = span_recorder.finished()
    sent = spans["publish scan.direct:scan.vision"]
    worked = spans["process scan.vision"]
    assert (sent.kind, worked.kind) == (SpanKind.PRODUCER, SpanKind.CONSUMER)
    assert worked.parent is not None
    assert worked.parent.span_id == sent.context.span_id
    assert sent.attributes == {
        "messaging.system": "rabbitmq",
        "messaging.destination.name": "scan.direct:scan.vision",
        "messaging.operation.name": "publish",
        "messaging.operation.type": "send",
    }
    assert worked.attributes == {
        "messaging.system": "rabbitmq",
        "messaging.destination.name": "scan.direct:scan.vision",
        "messaging.operation.name": "process",
        "messaging.operation.type": "process",
        "eco2.queue": VISION,
        "eco2.attempt": 1,
    }


def test_requeued_message_starts_linked_trace(span_recorder: SpanRecorder) -> None:
    headers = with_trace_link({"traceparent": TRACEPARENT, "other": 1})
    assert headers == {"eco2-trace-link": TRACEPARENT, "other": 1} == with_trace_link(headers)
    with process_span("scan.direct", VISION, headers, {}):
        pass
    worked = span_recorder.finished()["process scan.vision"]
    assert worked.parent is None
    [link] = worked.links
    assert (f"{link.context.trace_id:032x}", f"{link.context.span_id:016x}") == (TRACE, SPAN)


def test_batch_links_are_unique_and_bounded(span_recorder: SpanRecorder) -> None:
    many = [f"00-{TRACE}-{number:016x}-01" for number in range(1, 200)]
    with create_batch_span("users.save_character", 201, [None, "garbage", many[0], *many]):
        pass
    batch = span_recorder.finished()["process users.save_character"]
    assert batch.parent is None
    assert [link.context.span_id for link in batch.links] == list(range(1, 129))
    assert batch.attributes is not None
    assert batch.attributes["messaging.batch.message_count"] == 201


def test_no_spans_after_shutdown(span_recorder: SpanRecorder) -> None:
    span_recorder.finished()
    assert start_span("late") is start_span("later")
    tracing.close()
