"""Tests which scans count as missing their message. The container tests cover the Redis scripts."""

import pytest

from app import topology
from app.api._resumer import select_missing
from app.state._resuming import QueuedScan

VISION = [QueuedScan(since_ms=number, position=1, task_id=f"vision-{number}") for number in range(4)]
REWARD = [QueuedScan(since_ms=2, position=len(topology.CHAIN), task_id="reward")]


@pytest.mark.parametrize(
    ("ready", "consumers", "missing"),
    [
        pytest.param(4, 1, [], id="backlog"),
        pytest.param(4, 0, [], id="backlog without workers"),
        pytest.param(9, 1, [], id="messages of ended scans"),
        pytest.param(0, 1, VISION, id="purged"),
        pytest.param(1, 0, VISION[:3], id="purged before the newest scan"),
        pytest.param(0, 0, [], id="the leader may not have answered"),
    ],
)
def test_oldest_scans_beyond_the_queue_length_are_missing(ready, consumers, missing):
    assert select_missing(VISION, lambda _: (ready, consumers)) == set(missing)


def test_backlog_in_one_queue_does_not_hide_a_loss_in_another():
    counts = {topology.VISION.queue: (100, 1), topology.REWARD_TASK.queue: (0, 1)}
    assert select_missing(sorted(VISION + REWARD), counts.__getitem__) == set(REWARD)
