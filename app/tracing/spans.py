"""A wrapper around OpenTelemetry spans. Without a tracer, it records nothing and propagates no trace context."""

from collections.abc import Iterable, Iterator, Mapping
from contextlib import AbstractContextManager, contextmanager, nullcontext
from itertools import islice

from opentelemetry import trace
from opentelemetry.trace import Link, NonRecordingSpan, SpanKind, StatusCode, Tracer

from app.domain.scan_ids import shorten_scan_ids
from app.tracing import names
from app.tracing.traceparent import format_traceparent, parse_traceparent

Attributes = Mapping[str, str | int]
"""Span attributes, keyed by the names in ``app.tracing.names``."""

LINKS_MAX = 128
"""The maximum number of links per span. A saver's batch has 50 events by default."""


class Span:
    """The handle through which a ``with`` block annotates its span."""

    def __init__(self, span: trace.Span) -> None:
        self._span = span
        self.has_outcome = False

    @property
    def traceparent(self) -> str | None:
        """The value that continues this trace elsewhere, or None if there is no trace."""
        return format_traceparent(self._span.get_span_context())

    def set_attributes(self, attributes: Attributes) -> None:
        """Adds attributes that were not known when the span started."""
        if self._span.is_recording():
            self._span.set_attributes(_without_whole_scan_ids(attributes))

    def set_outcome(self, outcome: str, *, is_fault: bool = False) -> None:
        """Records the outcome in one word. ``is_fault`` marks the span as an error."""
        self.has_outcome = True
        self._span.set_attribute(names.OUTCOME, outcome)
        if is_fault:
            self._span.set_status(StatusCode.ERROR)


SpanBlock = AbstractContextManager[Span]

_UNRECORDED = nullcontext(Span(trace.INVALID_SPAN))
_tracer: Tracer | None = None


def start_span(
    name: str,
    kind: SpanKind = SpanKind.INTERNAL,
    attributes: Attributes | None = None,
    *,
    parent: object = None,
    links: Iterable[object] = (),
) -> SpanBlock:
    """Returns a span for a ``with`` block. An escaping exception becomes its outcome, unless one is already set.

    The span's parent is the traceparent ``parent``, or else the enclosing span. With neither, it starts a new trace.
    ``links`` are the traceparents of related spans. Invalid traceparents are ignored.
    """
    if _tracer is None:
        return _UNRECORDED
    remote = parse_traceparent(parent)
    context = trace.set_span_in_context(NonRecordingSpan(remote)) if remote.is_valid else None
    # Do not record exceptions, because their text may quote user data.
    return _record_span_outcome(
        _tracer.start_as_current_span(
            name,
            context,
            kind,
            _without_whole_scan_ids(attributes or {}),
            _build_span_links(links),
            record_exception=False,
            set_status_on_exception=False,
        )
    )


def _without_whole_scan_ids(attributes: Attributes) -> Attributes:
    return {name: shorten_scan_ids(value) if isinstance(value, str) else value for name, value in attributes.items()}


def _build_span_links(traceparents: Iterable[object]) -> list[Link]:
    distinct = {
        (context.trace_id, context.span_id): context
        for context in map(parse_traceparent, traceparents)
        if context.is_valid
    }
    return [Link(context) for context in islice(distinct.values(), LINKS_MAX)]


@contextmanager
def _record_span_outcome(block: AbstractContextManager[trace.Span]) -> Iterator[Span]:
    with block as current:
        traced = Span(current)
        try:
            yield traced
        except BaseException as error:
            if not traced.has_outcome:
                traced.set_outcome(type(error).__name__, is_fault=True)
            raise


def current_traceparent() -> str | None:
    """Returns the traceparent of the innermost span, or None outside any span."""
    return None if _tracer is None else format_traceparent(trace.get_current_span().get_span_context())


def record_with(tracer: Tracer | None) -> None:
    """Sets the tracer. None disables recording."""
    global _tracer
    _tracer = tracer
