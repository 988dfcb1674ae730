"""Traces of a running application: each scan is one trace, including its retry."""

from collections.abc import Iterator

import pytest

from app import topology
from app.tracing import names
from lab.clients.rewards import RewardRows
from tests.common.clients import ROOT, ModelControl, Scans, wait_for
from tests.common.collector import NAMES, Collector, Span
from tests.common.rewards import assert_granted
from tests.containers.support.application import Application

pytestmark = pytest.mark.long

CAN = ROOT / "tests" / "data" / "can.jpg"
CALLER = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"
TRACE = CALLER[3:35]
CALLERS_SPAN = CALLER[36:52]
SERVER = 2
CLIENT = 3
PRODUCER = 4
CONSUMER = 5

GRANT = "eco2.character.v1.CharacterService/GrantReward, OK"
CALLS_OF_TASK = {
    topology.VISION: ["scan-worker: ask the model, answered"],
    topology.ANSWER: ["scan-worker: ask the model, answered"],
    topology.REWARD_TASK: [f"reward-worker: {GRANT}", f"  character: {GRANT}", "reward-worker: publish reward.events"],
}


def nest(parent: str, children: list[str]) -> list[str]:
    return [parent, *(f"  {line}" for line in children)]


def expected_chain(sender: str, task: topology.Task, *later: topology.Task) -> list[str]:
    """Returns the spans from a task's message to the end of the chain, if the first call of the model fails."""
    process = f"{task.worker}: process {task.name}"
    work = [*CALLS_OF_TASK.get(task, []), *(expected_chain(task.worker, *later) if later else [])]
    if task == topology.VISION:
        retry = nest(f"{task.worker}: publish retry.1s:{task.queue}", nest(f"{process}, succeeded, attempt 2", work))
        attempts = nest(f"{process}, retried, attempt 1", [f"{task.worker}: ask the model, unknown_error", *retry])
    else:
        attempts = nest(f"{process}, succeeded, attempt 1", work)
    return nest(f"{sender}: publish {task.exchange}:{task.queue}", attempts)


EXPECTED_TREE = nest(
    "scan-api: POST /classify/async, accepted",
    nest("scan-api: relay, published", expected_chain("scan-api", *topology.CHAIN)),
)


def span_tree(spans: list[Span], parent: str, depth: int = 0) -> Iterator[str]:
    """Returns one line for each descendant span of ``parent``."""
    for span in spans:
        if span.parent_id == parent:
            attributes = span.attributes
            attempt = f"attempt {attributes[names.ATTEMPT]}" if names.ATTEMPT in attributes else ""
            words = filter(None, (span.name, attributes.get(names.OUTCOME), attempt))
            yield f"{'  ' * depth}{span.service}: {', '.join(words)}"
            yield from span_tree(spans, span.span_id, depth + 1)


@pytest.fixture
def collector(application: Application) -> Iterator[Collector]:
    with Collector(application.host, application.collector_port) as collecting:
        yield collecting


def test_scan_is_one_trace_end_to_end(
    collector: Collector, scans: Scans, rows: RewardRows, model: ModelControl
) -> None:
    with model.set(fault="error500", fault_calls=1, fault_marker="marker-traced"):
        accepted = scans.http.post(
            "/classify/async",
            files={"image": CAN.read_bytes()},
            data={"user_input": "marker-traced"},
            headers={"X-User-ID": rows.user_id_at(1), "traceparent": CALLER},
        )
        assert accepted.status_code == 202, accepted.text
        task_id = accepted.json()["task_id"]
        assert_granted(scans, [task_id], 60)

    def is_whole() -> bool:
        return len(collector.of_trace(TRACE)) >= len(EXPECTED_TREE) and len(saver_spans(collector)) == 2

    wait_for("all spans of the scan", is_whole)
    spans = collector.of_trace(TRACE)
    assert list(span_tree(spans, CALLERS_SPAN)) == EXPECTED_TREE
    assert len(spans) == len(EXPECTED_TREE), "the trace has spans outside the expected tree"

    by_kind = {(span.service, span.name): span.kind for span in spans}
    assert by_kind["scan-api", "POST /classify/async"] == SERVER
    assert by_kind["scan-worker", "ask the model"] == CLIENT
    assert by_kind["scan-worker", "process scan.rule"] == CONSUMER
    assert by_kind["reward-worker", "publish reward.events"] == PRODUCER

    assert sorted((span.service, span.name) for span in saver_spans(collector)) == [
        ("character-worker", "process character.save_ownership"),
        ("users-worker", "process users.save_character"),
    ]
    assert all(span.trace_id != TRACE for span in saver_spans(collector)), (
        "a batch's span is part of a single scan's trace"
    )

    all_attributes = [span.attributes for span in spans]
    assert {attributes[names.TASK_ID] for attributes in all_attributes if names.TASK_ID in attributes} == {task_id[:8]}
    assert not [body for body in collector.bodies if task_id.encode() in body], "a span contains the whole scan ID"
    assert {name for attributes in all_attributes for name in attributes} <= NAMES
    assert not [body for body in collector.bodies if rows.prefix.encode() in body], "a span contains the user ID"


def saver_spans(collector: Collector) -> list[Span]:
    events = [span.span_id for span in collector.of_trace(TRACE) if span.name == "publish reward.events"]
    return [span for span_id in events for span in collector.linked_to(TRACE, span_id)]
