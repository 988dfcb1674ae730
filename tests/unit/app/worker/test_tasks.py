"""Tests what the tasks publish and acknowledge under Celery's own strategy and tracer."""

import logging
import sys
from datetime import timedelta
from unittest.mock import Mock

import pytest
from celery import signals
from celery.app.task import Context
from celery.exceptions import Ignore, Retry
from prometheus_client import REGISTRY
from redis import RedisError

from app import clients, tasks, topology
from app.messaging.confirms import PublisherPool
from app.messaging.failures import Postponed, ReceiverBusy, TemporaryFailure
from app.messaging.publishing import WorkerPublisher
from app.messaging.unsupported import Unsupported
from app.model_client.errors import (
    BUSY,
    INTERRUPTED,
    RETRY,
    UNREACHABLE,
    Action,
    CallFailed,
)
from app.runtime.logs import NOISY_LOGGERS, configure_logging
from app.settings import ImageDownloader, WorkerSettings
from app.state.record import FinishResult, Reason, Step
from app.state.steps import LeaseResult
from app.steps.running import StepFailed, StepOutcome
from tests.common.app.brokers import FakeBroker, work
from tests.common.app.fakes import FakeModel, FakeSteps

TASK = topology.VISION
SCAN = "f3f1a4c2-7b1e-4c0b-9a55-0d7d7f0f5f10"
MODEL_ERROR = StepFailed(Reason.MODEL_UNAVAILABLE, "500", RETRY)


@pytest.fixture
def broker(monkeypatch):
    return FakeBroker().serve(monkeypatch)


@pytest.fixture
def store(monkeypatch):
    steps = FakeSteps()
    monkeypatch.setattr(clients, "step_store", lambda: steps)
    return steps


@pytest.fixture
def classify(monkeypatch, store):
    step = Mock(return_value=StepOutcome(output={}))
    monkeypatch.setattr(tasks, "classify_photo", step)
    return step


@pytest.fixture
def vision(celery, broker, classify):
    """Provides a message of the task ``vision_scan``, which ``rule_match`` follows."""
    (tasks.vision_scan.s(SCAN) | tasks.rule_match.s()).delay()
    return broker.sent.pop()


def retry_delay(published):
    """Returns how long the message waits in its retry queue."""
    return timedelta(milliseconds=int(published.options["expiration"]))


def metric(name, **labels):
    return REGISTRY.get_sample_value(name, labels) or 0


def test_scan_chain_runs_every_task_with_the_scan_as_its_root(celery, broker, store, monkeypatch):
    store.beginning = LeaseResult.DONE
    store.output = lambda _, step: {"step": step}
    store.has_ended = Mock(side_effect=AssertionError("a healthy scan needs no extra call to Redis"))
    rewards = Mock()
    monkeypatch.setattr(clients, "rewards", lambda: rewards)
    tasks.scan_chain(SCAN).delay()
    assert broker.sent[0].headers["id"] == SCAN
    parent = None
    for task in topology.CHAIN:
        sent = broker.sent.pop()
        assert sent.place == (task.exchange, task.queue)
        assert (sent.headers["root_id"], sent.headers["parent_id"]) == (SCAN, parent)
        assert work(celery, sent.delivered()) == "acknowledged"
        parent = sent.headers["id"]
    assert not broker.sent
    rewards.run.assert_called_once_with({"step": Step.ANSWER})


@pytest.mark.parametrize(("beginning", "end"), [(LeaseResult.BEGUN, "succeeded"), (LeaseResult.DONE, "repeated")])
def test_completed_step_publishes_next_task(celery, broker, vision, store, beginning, end):
    store.beginning = beginning
    store.outputs[Step.VISION] = {}
    before = metric("scan_tasks_ended_total", task=TASK.name, end=end)
    assert work(celery, vision.delivered()) == "acknowledged"
    [published] = broker.sent
    assert published.place == (topology.RULE.exchange, topology.RULE.queue)
    assert published.delivered().payload[0] == [SCAN]
    assert metric("scan_tasks_ended_total", task=TASK.name, end=end) == before + 1


def test_step_of_a_newer_release_is_forwarded(celery, broker, classify):
    added = celery.signature("scan.new", exchange=TASK.exchange, routing_key="scan.new")
    (tasks.vision_scan.s(SCAN) | added).delay()
    assert work(celery, broker.sent.pop().delivered()) == "acknowledged"
    assert [sent.place for sent in broker.sent] == [(TASK.exchange, "scan.new")]


@pytest.mark.parametrize(("retries", "rung"), list(enumerate(TASK.ladder)))
def test_retry_uses_next_delay_queue(celery, broker, vision, classify, retries, rung):
    classify.side_effect = MODEL_ERROR
    assert work(celery, vision.delivered(retries=retries)) == "acknowledged"
    [published] = broker.sent
    assert published.place == (rung.name, TASK.queue), "the retry has the wrong exchange or routing key"
    assert published.headers["retries"] == retries + 1
    assert retry_delay(published) == rung.delay, "the retry's delay differs from its queue's"
    assert "eta" not in published.headers, "the retry has an ETA, which workers reject"
    assert (published.headers["id"], published.body) == (vision.headers["id"], vision.body)


@pytest.mark.parametrize("of_sentry", [{}, {"headers": {"sentry-trace": "a"}}])
def test_retry_drops_broker_headers_and_keeps_others(celery, broker, vision, classify, of_sentry):
    classify.side_effect = MODEL_ERROR
    kept = {"eco2-replays": 1, "x-tenant": "a"} | of_sentry
    work(celery, vision.delivered(**kept, **{"x-death": [], "x-delivery-count": 2}))
    assert {name: value for name, value in broker.sent[0].headers.items() if name not in vision.headers} == kept


def test_repeated_call_keeps_only_the_route_that_the_task_chooses(celery):
    request = Context(args=[SCAN], delivery_info={"exchange": "dlx", "routing_key": "dead", "priority": 3})
    options = tasks.vision_scan.signature_from_request(request, priority=7).options
    assert (options["priority"], options.keys() & {"exchange", "routing_key"}) == (7, set())


def test_retry_inside_the_lease_is_published_once(celery, broker, vision, classify, store):
    classify.side_effect = lambda *_: tasks.vision_scan.retry(countdown=2)
    assert work(celery, vision.delivered()) == "acknowledged"
    assert ([sent.place[0] for sent in broker.sent], store.released) == ([TASK.ladder[1].name], 1)


@pytest.mark.parametrize(("seconds", "wait"), [(3, 4), (20, 30), (60, 65), (180, 180)])
def test_wait_honours_delay_without_using_retry(celery, broker, vision, classify, seconds, wait):
    classify.side_effect = StepFailed(Reason.MODEL_UNAVAILABLE, "429", BUSY._replace(delay_seconds=seconds))
    assert work(celery, vision.delivered(retries=3)) == "acknowledged"
    [published] = broker.sent
    assert (retry_delay(published), published.headers["retries"]) == (timedelta(seconds=wait), 3)


@pytest.mark.parametrize(
    ("lease", "rung"),
    [
        (LeaseResult.BUSY, TASK.ladder[0]),
        (LeaseResult.SUSPECT, TASK.ladder[-1]),
        (LeaseResult.NOT_ITS_TURN, TASK.ladder[-1]),
    ],
)
def test_deferred_step_costs_no_retry(celery, broker, vision, store, lease, rung):
    store.beginning = lease
    assert work(celery, vision.delivered(retries=3)) == "acknowledged"
    [published] = broker.sent
    assert (published.place[0], published.headers["retries"]) == (rung.name, 3)


def test_fourth_interruption_fails_the_scan_and_refusals_do_not_count(celery, broker, store, monkeypatch):
    model = FakeModel(*[CallFailed(UNREACHABLE, "refused"), CallFailed(INTERRUPTED, "dropped")] * 4)
    monkeypatch.setattr(clients, "models", lambda: clients.Models(model, "eyes", "mouth", ImageDownloader.MODEL))
    tasks.vision_scan.delay(SCAN)
    assert [work(celery, broker.sent.pop().delivered()) for _ in range(8)] == ["acknowledged"] * 7 + ["rejected"]
    assert [error["code"] for error in store.errors] == ["model_interrupted"]


def test_step_probes_after_an_interruption_until_it_has_sent_its_call(celery, broker, store, monkeypatch):
    decisions = (UNREACHABLE, INTERRUPTED, UNREACHABLE._replace(action=Action.HOLD), BUSY, INTERRUPTED, BUSY)
    model = FakeModel(*(CallFailed(decision, "status") for decision in decisions))
    monkeypatch.setattr(clients, "models", lambda: clients.Models(model, "eyes", "mouth", ImageDownloader.MODEL))
    tasks.vision_scan.delay(SCAN)
    for _ in decisions:
        work(celery, broker.sent.pop().delivered())
    assert [call["probe"] for call in model.calls] == [False, False, True, True, False, True]


def test_resumed_scan_gets_no_new_retries(celery, broker, vision, classify):
    classify.side_effect = MODEL_ERROR
    assert [work(celery, vision.delivered()) for _ in range(4)] == ["acknowledged"] * 3 + ["rejected"]


@pytest.mark.parametrize(
    ("task", "function", "with_photo"),
    [
        ("vision_scan", "classify_photo", True),
        ("rule_match", "look_up_rule", False),
        ("answer_gen", "write_answer", False),
    ],
)
def test_each_step_retries_its_own_work_and_only_the_first_loads_the_photo(
    celery, broker, store, monkeypatch, task, function, with_photo
):
    monkeypatch.setattr(tasks, function, step := Mock(side_effect=MODEL_ERROR))
    store.lease = Mock(wraps=store.lease)
    getattr(tasks, task).delay(SCAN)
    assert work(celery, broker.sent.pop().delivered(retries=1)) == "acknowledged"
    assert (step.call_count, [sent.place[0] for sent in broker.sent]) == (1, [TASK.ladder[1].name])
    assert store.lease.call_args.kwargs == {"with_photo": with_photo}


@pytest.mark.parametrize(("has_changed", "end"), [(True, "succeeded"), (False, "repeated")])
def test_reward_that_changes_nothing_counts_as_repeated(celery, broker, monkeypatch, has_changed, end):
    monkeypatch.setattr(clients, "rewards", lambda: Mock(run=lambda _: has_changed))
    labels = {"task": topology.REWARD_TASK.name, "end": end}
    before = metric("scan_tasks_ended_total", **labels)
    tasks.reward_grant.delay({})
    work(celery, broker.sent.pop().delivered())
    assert metric("scan_tasks_ended_total", **labels) == before + 1


def test_webhook_uses_all_retry_delays(celery, broker, monkeypatch):
    monkeypatch.setattr(clients, "webhook_sender", lambda: Mock(run=Mock(side_effect=TemporaryFailure("500"))))
    tasks.webhook_send.delay({})
    for rung in topology.WEBHOOK_LADDER:
        work(celery, broker.sent.pop().delivered())
        assert [sent.place[0] for sent in broker.sent] == [rung.name]
    assert work(celery, broker.sent.pop().delivered()) == "rejected"


def test_replay_task_runs_the_replayer(monkeypatch):
    monkeypatch.setattr(clients, "replayer", replayer := Mock())
    assert tasks.dead_letter_replay.apply().successful()
    replayer().run.assert_called_once_with()


def test_last_failure_fails_scan_and_is_dead_lettered(celery, broker, vision, classify):
    classify.side_effect = MODEL_ERROR
    failed = metric("scans_finished_total", status="failed")
    buried = metric("scan_messages_buried_total")
    assert (work(celery, vision.delivered(retries=3)), broker.sent) == ("rejected", [])
    assert metric("scans_finished_total", status="failed") == failed + 1
    assert metric("scan_messages_buried_total") == buried, "the failure was also counted as a buried message"


def test_step_that_lost_its_lease_is_deferred(celery, broker, vision, store):
    store.ending = FinishResult.LOST
    assert work(celery, vision.delivered()) == "acknowledged"
    assert [sent.place for sent in broker.sent] == [(TASK.ladder[0].name, TASK.queue)]


@pytest.mark.parametrize(("has_ended", "end"), [(True, "acknowledged"), (False, "rejected")])
def test_ignored_step_is_acknowledged_only_if_its_scan_has_ended(celery, vision, classify, store, has_ended, end):
    classify.side_effect = Ignore
    store.has_ended = Mock(side_effect=[has_ended])
    assert work(celery, vision.delivered()) == end


@pytest.mark.parametrize("error", [RedisError, ValueError])
def test_failed_check_after_a_step_requeues_its_message(celery, vision, store, caplog, error):
    store.beginning, store.erased = LeaseResult.GONE, True
    store.has_ended = Mock(side_effect=[error, True])
    assert [work(celery, vision.delivered()) for _ in range(2)] == ["requeued", "acknowledged"]
    assert "cannot check whether its scan has ended" in caplog.text
    assert "dead-lettering" not in caplog.text


def test_step_without_a_next_step_is_dead_lettered(celery, broker, classify, caplog):
    tasks.vision_scan.delay(SCAN)
    assert work(celery, broker.sent.pop().delivered()) == "rejected"
    assert "must run in a chain" in caplog.text


def test_deferral_inside_the_lease_is_published_once(celery, broker, vision, classify, store):
    classify.side_effect = lambda *_: tasks.vision_scan.defer(Postponed("not yet"))
    assert work(celery, vision.delivered()) == "acknowledged"
    assert ([sent.headers["retries"] for sent in broker.sent], store.released) == ([0], 1)


def test_step_outside_a_worker_is_not_deferred(celery, broker, classify, store):
    store.beginning = LeaseResult.BUSY
    with pytest.raises(Postponed):
        tasks.vision_scan(SCAN)
    assert (tasks.vision_scan.apply([SCAN]).state, broker.sent) == ("IGNORED", [])


@pytest.mark.parametrize("failure", [None, MODEL_ERROR])
def test_ack_follows_work_and_next_publish(celery, vision, classify, monkeypatch, failure):
    classify.side_effect = failure
    outcomes = []
    meanwhile = []
    monkeypatch.setattr(PublisherPool, "publish", lambda *_: meanwhile.append((classify.called, [*outcomes])))
    assert work(celery, vision.delivered(), outcomes) == "acknowledged"
    assert meanwhile == [(True, [])], "the message was acknowledged too early"


FAULTS = {
    "exception": Mock(side_effect=LookupError),
    "MemoryError": Mock(side_effect=MemoryError),
    "bare Retry": Mock(side_effect=Retry),
    "exit": lambda _: sys.exit(),
    "countdown without a queue": lambda task: task.apply_async(countdown=10_000),
    "result that is not JSON": lambda _: object(),
}


@pytest.mark.parametrize("fault", FAULTS)
def test_unexpected_error_rejects_message_and_worker_survives(celery, broker, caplog, fault):
    @celery.task(bind=True, shared=False)
    def fail(self):
        return FAULTS[fault](self)

    (fail.s().set(task_id="0123456789") | tasks.reward_grant.s()).delay()
    before = metric("scan_messages_buried_total")
    assert (work(celery, broker.sent.pop().delivered()), broker.sent) == ("rejected", [])
    assert metric("scan_messages_buried_total") == before + 1
    assert metric("scan_tasks_in_flight", task=fail.name) == 0
    assert f"dead-lettering a message of {fail.name} (01234567)" in caplog.text


@pytest.mark.parametrize(
    ("lease", "failure"),
    [(LeaseResult.BEGUN, None), (LeaseResult.BEGUN, MODEL_ERROR), (LeaseResult.BUSY, None)],
    ids=["next task", "retry", "deferral"],
)
def test_shutdown_before_next_publish_requeues_message(celery, vision, classify, store, monkeypatch, lease, failure):
    store.beginning = lease
    classify.side_effect = failure
    FakeBroker(refusals=99).serve(monkeypatch)
    celery.use_publisher(WorkerPublisher(WorkerSettings()))
    celery.publisher.going_down.set()
    assert work(celery, vision.delivered()) == "requeued"


def test_shutdown_replaces_a_redelivered_message_instead_of_requeuing_it(celery, vision, monkeypatch):
    broker = FakeBroker(refusals=2).serve(monkeypatch)
    celery.use_publisher(WorkerPublisher(WorkerSettings()))
    celery.publisher.going_down.set()
    message = vision.delivered(**{"x-delivery-count": 9})
    message.delivery_info["redelivered"] = True
    assert work(celery, message) == "acknowledged"
    [copy] = broker.sent
    assert (copy.place, copy.body, set(copy.headers)) == (vision.place, vision.body, set(vision.headers))


def test_retry_without_a_delay_uses_a_route_that_the_worker_may_use(celery, broker, monkeypatch):
    """The jitter of ``retry_backoff`` often draws 0."""
    monkeypatch.setattr(clients, "webhook_sender", lambda: tasks.webhook_send.retry(countdown=0))
    tasks.webhook_send.delay({})
    assert work(celery, broker.sent.pop().delivered()) == "acknowledged"
    assert [sent.place[0] for sent in broker.sent] == [topology.WEBHOOK_LADDER[0].name]


def test_retry_backoff_stops_growing_at_the_longest_delay(celery, broker):
    @celery.task(shared=False, autoretry_for=(OSError,), retry_backoff=60, retry_jitter=False, max_retries=5)
    def fail():
        raise OSError

    fail.delay()
    assert [work(celery, broker.sent[-1].delivered()) for _ in range(6)] == ["acknowledged"] * 5 + ["rejected"]
    assert [retry_delay(sent).total_seconds() for sent in broker.sent[1:]] == [60, 300, 300, 300, 300]


@pytest.fixture
def worker_logging(monkeypatch, caplog):
    """Applies the worker's log levels and filters, but keeps pytest's handlers."""
    monkeypatch.setattr(logging, "basicConfig", Mock())
    monkeypatch.setattr(logging.getLogger("celery.app.trace"), "filters", [])
    for name in NOISY_LOGGERS:
        caplog.set_level(logging.NOTSET, name)  # pytest restores these levels after the test.
    configure_logging("info")


@pytest.mark.parametrize(
    ("hook", "failure"),
    [
        ("before_start", None),
        ("on_success", None),
        ("after_return", None),
        ("on_retry", OSError),
        ("on_failure", KeyError),
    ],
)
@pytest.mark.filterwarnings("ignore:Exception raised outside body")
def test_exception_in_a_hook_is_logged(celery, broker, worker_logging, caplog, hook, failure):
    @celery.task(shared=False, autoretry_for=(OSError,), **{hook: Mock(side_effect=[ValueError("in the hook"), None])})
    def hooked():
        if failure:
            raise failure

    hooked.delay()
    work(celery, broker.sent.pop().delivered())
    assert "ValueError: in the hook" in caplog.text


def test_cause_of_an_expected_failure_is_not_logged(celery, broker, worker_logging, caplog):
    @celery.task(shared=False)
    def fail():
        raise TemporaryFailure from ValueError("private")

    fail.delay()
    assert work(celery, broker.sent.pop().delivered()) == "rejected"
    assert "private" not in caplog.text


def test_reward_uses_all_retry_delays(celery, broker, monkeypatch):
    monkeypatch.setattr(clients, "rewards", Mock(side_effect=TemporaryFailure("Character is unavailable")))
    tasks.reward_grant.delay({"task_id": SCAN, "user_id": "private"})
    for retry_queue in topology.REWARD_TASK.ladder:
        assert work(celery, broker.sent[-1].delivered()) == "acknowledged"
        assert broker.sent[-1].place == (retry_queue.name, topology.REWARD_TASK.queue)
        assert retry_delay(broker.sent[-1]) == retry_queue.delay
    assert work(celery, broker.sent[-1].delivered()) == "rejected"
    assert "private" not in str([sent.headers for sent in broker.sent])


@pytest.mark.parametrize("seconds", [5, 120])
def test_webhook_slot_wait_uses_no_retry_even_on_last_attempt(celery, broker, monkeypatch, seconds):
    monkeypatch.setattr(clients, "webhook_sender", Mock(side_effect=ReceiverBusy("no slot", seconds)))
    retries = len(topology.WEBHOOK_LADDER)
    tasks.webhook_send.delay({})
    assert work(celery, broker.sent.pop().delivered(retries=retries)) == "acknowledged"
    [published] = broker.sent
    assert published.place == (f"retry.{seconds}s", topology.WEBHOOK_TASK.queue)
    assert published.headers["retries"] == retries


def test_undeclared_task_takes_keyword_arguments_and_retries_by_default(celery, broker):
    calls = []

    @celery.task(shared=False, autoretry_for=(OSError,))
    def greet(name, *, times):
        calls.append((name, times))
        raise OSError

    greet.delay("a", times=2)
    ends = [work(celery, broker.sent[-1].delivered()) for _ in range(4)]
    assert (ends, calls) == (["acknowledged"] * 3 + ["rejected"], [("a", 2)] * 4)
    assert [sent.place[0] for sent in broker.sent] == ["celery", *(rung.name for rung in topology.REWARD_LADDER)]


@pytest.mark.parametrize(
    ("name", "failure", "retries"),
    [
        *((name, None, 0) for name in ("task_received", "task_prerun", "task_success", "task_postrun")),
        *((name, None, 0) for name in ("before_task_publish", "after_task_publish")),
        ("task_retry", MODEL_ERROR, 0),
        ("task_failure", MODEL_ERROR, 3),
    ],
)
def test_signal_is_sent_once(celery, vision, classify, name, failure, retries):
    received = []

    def receive(**arguments):
        received.append(arguments)

    classify.side_effect = failure
    getattr(signals, name).connect(receive)
    work(celery, vision.delivered(retries=retries))
    getattr(signals, name).disconnect(receive)
    assert len(received) == 1


def test_apply_runs_a_step_and_its_retries_without_a_broker(classify, store):
    classify.side_effect = [MODEL_ERROR, StepOutcome(output={"seen": "can"})]
    assert tasks.vision_scan.apply([SCAN]).get() == SCAN
    assert [output for output, *_ in store.stored] == [{"seen": "can"}]


@pytest.mark.parametrize("header", ["eta", "expires"])
def test_time_header_from_a_publish_signal_is_refused(celery, broker, header):
    def set_header(headers, **_):
        headers[header] = "2030-01-01T00:00:00+00:00"

    signals.before_task_publish.connect(set_header)
    try:
        with pytest.raises(Unsupported, match=header):
            tasks.vision_scan.delay(SCAN)
    finally:
        signals.before_task_publish.disconnect(set_header)
    assert broker.sent == []
