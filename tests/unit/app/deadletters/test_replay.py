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
    QUEUES,
    REPLAYED,
    STOPPED,
    UNREADABLE,
    Replay,
    Stopped,
)
from tests.unit.app.deadletters.conftest import REWARD, FakeBroker, reward_letter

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


def value(metric: Any, *labels: str) -> float:
    return float(metric.labels(*labels)._value.get())


def test_scans_are_left_to_people() -> None:
    assert not {task.queue for task in topology.SCAN_TASKS} & set(QUEUES), "their clients were told that they failed"


def test_letters_go_back_to_their_queue_with_a_try_more(broker: FakeBroker) -> None:
    broker.queues[DEAD] = [reward_letter(), reward_letter(headers={REPLAYS: 2})]
    before = value(REPLAYED, REWARD)
    replay(broker).of(REWARD)
    assert [(item.exchange, item.routing_key, item.message.headers[REPLAYS]) for item in broker.published] == [
        (topology.REWARD.name, REWARD, 1),
        (topology.REWARD.name, REWARD, 3),
    ]
    assert not broker.queues[DEAD]
    assert value(REPLAYED, REWARD) - before == 2


def test_a_letter_that_has_used_up_its_tries_is_archived(broker: FakeBroker) -> None:
    broker.queues[DEAD] = [reward_letter(headers={REPLAYS: MAX_REPLAYS})]
    before = value(ARCHIVED, REWARD)
    replay(broker).of(REWARD)
    assert [item.routing_key for item in broker.published] == [topology.archive_queue(REWARD)]
    assert value(ARCHIVED, REWARD) - before == 1


def test_an_unreadable_letter_stays_and_blocks_nobody(broker: FakeBroker) -> None:
    poison = reward_letter(body=b"garbage", headers={REPLAYS: MAX_REPLAYS})
    broker.queues[DEAD] = [poison, *(reward_letter() for _ in range(12))]
    replay(broker).of(REWARD)
    assert broker.queues[DEAD] == [poison]
    assert len(broker.published) == 12
    assert value(UNREADABLE, REWARD) == 1


@pytest.mark.parametrize("amiss", [(0, 0), (BACKLOG + 1, 1)], ids=["nobody consumes", "messages pile up"])
def test_an_outage_uses_up_no_try(amiss: tuple[int, int], broker: FakeBroker) -> None:
    letter = reward_letter()
    broker.queues[DEAD], broker.counts[REWARD] = [letter], amiss
    before = value(STOPPED, REWARD, "health")
    replay(broker).of(REWARD)
    assert broker.queues[DEAD] == [letter]
    assert not broker.published
    assert value(STOPPED, REWARD, "health") - before == 1


def test_an_outage_that_begins_meanwhile_ends_the_run(broker: FakeBroker) -> None:
    broker.queues[DEAD] = [reward_letter() for _ in range(30)]
    replay(broker, FakeCharacter(True, False)).of(REWARD)
    assert len(broker.published) == 10, "more than a batch was thrown after what is down"


def test_a_letter_that_comes_round_waits_for_the_next_run(broker: FakeBroker) -> None:
    broker.queues[DEAD] = [reward_letter()]
    run = replay(broker)
    run.of(REWARD)
    [item] = broker.published
    broker.queues[DEAD] = [reward_letter(headers=dict(item.message.headers))]
    run.of(REWARD)
    assert len(broker.published) == 1, "it would use up all its tries within seconds"
    replay(broker).of(REWARD)
    assert len(broker.published) == 2
    assert broker.published[0].message.headers[REPLAYS_RUN] != broker.published[1].message.headers[REPLAYS_RUN]


def test_a_run_ends_after_a_minute(broker: FakeBroker) -> None:
    broker.queues[DEAD] = [reward_letter() for _ in range(100)]
    times = iter([0.0, 30.0, 59.0, 61.0])
    replay(broker, clock=lambda: next(times)).of(REWARD)
    assert len(broker.published) == 20


def test_a_publish_that_is_not_confirmed_takes_nothing_away(broker: FakeBroker) -> None:
    letters = [reward_letter() for _ in range(3)]
    broker.queues[DEAD], broker.is_away = list(letters), True
    with pytest.raises(BrokerUnavailable):
        replay(broker).of(REWARD)
    assert broker.queues[DEAD] == letters


def test_a_queue_without_room_ends_the_run(broker: FakeBroker) -> None:
    broker.queues[DEAD] = [reward_letter()]
    broker.full = {REWARD}
    with pytest.raises(BrokerUnavailable, match="a full queue"):
        replay(broker).of(REWARD)
    assert broker.queues[DEAD]


def test_a_worker_that_goes_down_stops_between_batches(broker: FakeBroker) -> None:
    broker.queues[DEAD] = [reward_letter() for _ in range(30)]
    batches = iter([None, Stopped()])

    def go_on() -> None:
        if error := next(batches):
            raise error

    with pytest.raises(Stopped):
        replay(broker, go_on=go_on).of(REWARD)
    assert len(broker.published) == 10


def test_a_queue_that_may_not_be_counted_is_told_from_an_outage(broker: FakeBroker, caplog) -> None:
    class Refusing(dict[str, tuple[int, int]]):
        def __missing__(self, queue: str) -> tuple[int, int]:
            raise NotAllowed(f"no right on {queue}")

    broker.queues[DEAD], broker.counts = [reward_letter()], Refusing()
    before = value(STOPPED, REWARD, "permission")
    replay(broker).of(REWARD)
    assert value(STOPPED, REWARD, "permission") == before + 1
    assert f"no right on {REWARD}" in caplog.text
    assert len(broker.queues[DEAD]) == 1
