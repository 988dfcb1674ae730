import pytest
from amqp.exceptions import AccessRefused, MessageNacked, PreconditionFailed
from celery.exceptions import Reject
from kombu.exceptions import OperationalError

from app import topology
from app.celery import Application
from app.messaging import publishing
from app.messaging.publishing import PUBLISHED_AT, WorkerPublisher
from app.messaging.unsupported import Unsupported
from app.settings import WorkerSettings
from app.tasks import dead_letter_replay, vision_scan
from tests.common.app.brokers import FakeBroker


@pytest.fixture(autouse=True)
def _fast_retries(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(publishing, "_FIRST_WAIT_SECONDS", 0.001)


def test_worker_waits_only_for_permissions_that_the_topology_grants(
    celery: Application, monkeypatch: pytest.MonkeyPatch
) -> None:
    broker = FakeBroker(refusals=3, refusal=AccessRefused()).serve(monkeypatch)
    celery.use_publisher(WorkerPublisher(WorkerSettings(rabbitmq_username="scan-worker")))
    with pytest.raises(Unsupported, match="scan-worker may not publish to celery"):
        dead_letter_replay.delay()
    vision_scan.delay("id")
    assert len(broker.sent) == 1


def test_worker_retries_publish_until_confirmed(celery: Application, monkeypatch: pytest.MonkeyPatch) -> None:
    broker = FakeBroker(refusals=5).serve(monkeypatch)
    celery.use_publisher(WorkerPublisher(WorkerSettings()))
    vision_scan.apply_async(["id"], retry=False)
    assert len(broker.sent) == 1


def test_only_the_oversized_message_of_a_batch_is_refused(celery: Application, monkeypatch: pytest.MonkeyPatch) -> None:
    refusal = PreconditionFailed("PRECONDITION_FAILED - message size 2077 is larger than configured max size 1000")
    broker = FakeBroker(refusals=2, refusal=refusal).serve(monkeypatch)
    celery.use_publisher(WorkerPublisher(WorkerSettings()))
    with pytest.raises(Unsupported, match=r"arguments of scan\.vision .* accepts 1,000"):
        vision_scan.delay("x" * 2000)
    vision_scan.delay("id")
    assert len(broker.sent) == 1


def test_result_of_a_sent_task_is_refused(celery: Application, monkeypatch: pytest.MonkeyPatch) -> None:
    FakeBroker().serve(monkeypatch)
    with pytest.raises(Unsupported, match="No results"):
        vision_scan.delay("id").get()


def test_publish_outside_worker_is_not_retried(celery: Application, monkeypatch: pytest.MonkeyPatch) -> None:
    FakeBroker(refusals=1).serve(monkeypatch)
    with pytest.raises(OperationalError):
        vision_scan.apply_async(["id"], retry=False)


def test_shutdown_during_publish_requeues_message(celery: Application, monkeypatch: pytest.MonkeyPatch) -> None:
    FakeBroker(refusals=99).serve(monkeypatch)
    celery.use_publisher(WorkerPublisher(WorkerSettings()))
    celery.publisher.going_down.set()
    with pytest.raises(Reject) as rejected:
        vision_scan.apply_async(["id"], retry=False)
    assert rejected.value.requeue, "the message was dead-lettered instead of requeued"


def test_non_waiting_task_is_dead_lettered_on_full_queue(celery: Application, monkeypatch: pytest.MonkeyPatch) -> None:
    FakeBroker(refusals=99, refusal=MessageNacked()).serve(monkeypatch)
    celery.use_publisher(WorkerPublisher(WorkerSettings(), waits_for_room=False))
    with pytest.raises(Reject) as rejected:
        vision_scan.apply_async(["id"], retry=False)
    assert not rejected.value.requeue, "the message was requeued instead of dead-lettered"


def test_messages_are_persistent_and_timestamped(celery: Application, monkeypatch: pytest.MonkeyPatch) -> None:
    broker = FakeBroker().serve(monkeypatch)
    vision_scan.apply_async(["id"], headers={"other": 1})
    [sent] = broker.sent
    assert sent.options["delivery_mode"] == 2, "the message is not persistent"
    assert set(sent.headers) >= {"other", PUBLISHED_AT}


def test_each_task_goes_to_its_queue_by_exchange_and_key(celery: Application, monkeypatch: pytest.MonkeyPatch) -> None:
    """Publishing through the default exchange would bypass the alternate exchange."""
    broker = FakeBroker().serve(monkeypatch)
    bound = {(binding.exchange, binding.routing_key): binding.queue for binding in topology.BINDINGS}
    for task in (*topology.TASKS, topology.REPLAY_TASK):
        celery.send_task(task.name)
        assert bound[broker.sent[-1].place] == task.queue


def test_event_publish_is_retried_until_confirmed(celery: Application, monkeypatch: pytest.MonkeyPatch) -> None:
    broker = FakeBroker(refusals=2).serve(monkeypatch)
    celery.use_publisher(WorkerPublisher(WorkerSettings()))
    celery.publisher.publish_event("some.events", b"body", content_type="application/cloudevents+json", message_id="id")
    [event] = broker.sent
    assert (event.body, event.place) == (b"body", ("some.events", ""))
    assert event.options["content_type"] == "application/cloudevents+json"
