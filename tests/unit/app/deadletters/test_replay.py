"""Tests a single run of the automatic replay."""

from collections.abc import Callable
from typing import Any

import pytest

from app import topology
from app.deadletters.broker import BrokerUnavailable, NotAllowed
from app.deadletters.message import REPLAYS, REPLAYS_RUN
from app.deadletters.replay import (
    ARCHIVED,
    BACKLOG,
    MAX_REPLAYS,
    REPLAYED,
    STOPPED,
    UNREADABLE,
    Replay,
    ReplayStopped,
)
from tests.common.app.dead_letters import REWARD, FakeBroker, reward_letter

DEAD = topology.dead_letter_queue(REWARD)


class FakeCharacter:
    def __init__(self, *answers: bool) -> None:
        self.answers = list(answers)

    def is_serving(self) -> bool:
        return self.answers.pop(0) if self.answers else True


def replay(
    broker: FakeBroker,
    character: Any = None,
    go_on: Callable[[], None] = lambda: None,
    clock: Callable[[], float] = lambda: 0.0,
) -> Replay:
    browse: Any = broker.browse
    return Replay(browse, character or FakeCharacter(), go_on, clock)


def metric_value(metric: Any, *labels: str) -> float:
    return float(metric.labels(*labels)._value.get())


def test_scan_queues_are_not_replayed() -> None:
    assert not {task.queue for task in topology.SCAN_TASKS} & set(topology.REPLAYED_QUEUES), (
        "scans that were reported as failed would be replayed"
    )


def test_replay_requeues_and_increments_count(broker: FakeBroker) -> None:
    broker.queues[DEAD] = [reward_letter(), reward_letter(headers={REPLAYS: 2})]
    before = metric_value(REPLAYED, REWARD)
    replay(broker).replay_queue(REWARD)
    assert [(item.exchange, item.routing_key, item.message.headers[REPLAYS]) for item in broker.published] == [
        (topology.REWARD.name, REWARD, 1),
        (topology.REWARD.name, REWARD, 3),
    ]
    assert not broker.queues[DEAD]
    assert metric_value(REPLAYED, REWARD) - before == 2


def test_exhausted_dead_letter_is_archived(broker: FakeBroker) -> None:
    broker.queues[DEAD] = [reward_letter(headers={REPLAYS: MAX_REPLAYS})]
    before = metric_value(ARCHIVED, REWARD)
    replay(broker).replay_queue(REWARD)
    assert [item.routing_key for item in broker.published] == [topology.archive_queue(REWARD)]
    assert metric_value(ARCHIVED, REWARD) - before == 1


def test_unreadable_dead_letter_does_not_block_replay(broker: FakeBroker) -> None:
    poison = reward_letter(body=b"garbage", headers={REPLAYS: MAX_REPLAYS})
    broker.queues[DEAD] = [poison, *(reward_letter() for _ in range(12))]
    replay(broker).replay_queue(REWARD)
    assert broker.queues[DEAD] == [poison]
    assert len(broker.published) == 12
    assert metric_value(UNREADABLE, REWARD) == 1


@pytest.mark.parametrize("amiss", [(0, 0), (BACKLOG + 1, 1)], ids=["nobody consumes", "messages pile up"])
def test_outage_uses_no_replay_attempt(amiss: tuple[int, int], broker: FakeBroker) -> None:
    letter = reward_letter()
    broker.queues[DEAD] = [letter]
    broker.counts[REWARD] = amiss
    before = metric_value(STOPPED, REWARD, "health")
    replay(broker).replay_queue(REWARD)
    assert broker.queues[DEAD] == [letter]
    assert not broker.published
    assert metric_value(STOPPED, REWARD, "health") - before == 1


def test_outage_stops_running_replay(broker: FakeBroker) -> None:
    broker.queues[DEAD] = [reward_letter() for _ in range(30)]
    replay(broker, FakeCharacter(True, False)).replay_queue(REWARD)
    assert len(broker.published) == 10, "the replay did not stop after one batch"


def test_dead_letter_is_replayed_once_per_run(broker: FakeBroker) -> None:
    broker.queues[DEAD] = [reward_letter()]
    run = replay(broker)
    run.replay_queue(REWARD)
    [item] = broker.published
    broker.queues[DEAD] = [reward_letter(headers=dict(item.message.headers))]
    run.replay_queue(REWARD)
    assert len(broker.published) == 1
    replay(broker).replay_queue(REWARD)
    assert len(broker.published) == 2
    assert broker.published[0].message.headers[REPLAYS_RUN] != broker.published[1].message.headers[REPLAYS_RUN]


def test_replay_stops_after_a_minute(broker: FakeBroker) -> None:
    broker.queues[DEAD] = [reward_letter() for _ in range(100)]
    times = iter([0.0, 30.0, 59.0, 61.0])
    replay(broker, clock=lambda: next(times)).replay_queue(REWARD)
    assert len(broker.published) == 20


def test_unconfirmed_publish_keeps_dead_letters(broker: FakeBroker) -> None:
    letters = [reward_letter() for _ in range(3)]
    broker.queues[DEAD] = list(letters)
    broker.is_down = True
    with pytest.raises(BrokerUnavailable):
        replay(broker).replay_queue(REWARD)
    assert broker.queues[DEAD] == letters


def test_full_queue_stops_replay(broker: FakeBroker) -> None:
    broker.queues[DEAD] = [reward_letter()]
    broker.full = {REWARD}
    with pytest.raises(BrokerUnavailable, match="a full queue"):
        replay(broker).replay_queue(REWARD)
    assert broker.queues[DEAD]


def test_shutdown_stops_replay_between_batches(broker: FakeBroker) -> None:
    broker.queues[DEAD] = [reward_letter() for _ in range(30)]
    batches = iter([None, ReplayStopped()])

    def go_on() -> None:
        if error := next(batches):
            raise error

    with pytest.raises(ReplayStopped):
        replay(broker, go_on=go_on).replay_queue(REWARD)
    assert len(broker.published) == 10


def test_permission_error_is_distinguished_from_outage(broker: FakeBroker, caplog) -> None:
    class Refusing(dict[str, tuple[int, int]]):
        def __missing__(self, queue: str) -> tuple[int, int]:
            raise NotAllowed(f"no right on {queue}")

    broker.queues[DEAD] = [reward_letter()]
    broker.counts = Refusing()
    before = metric_value(STOPPED, REWARD, "permission")
    replay(broker).replay_queue(REWARD)
    assert metric_value(STOPPED, REWARD, "permission") == before + 1
    assert f"no right on {REWARD}" in caplog.text
    assert len(broker.queues[DEAD]) == 1
