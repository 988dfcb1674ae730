"""Poison messages in the reward queues are dead-lettered at once, without affecting other messages.

test_rewards.py checks that the replay skips them.
"""

import uuid
from collections.abc import Mapping
from typing import Any

import pytest

from app import topology
from lab.clients.rewards import RewardRows
from tests.common.clients import Broker, ModelControl, Scans, wait_for
from tests.common.rewards import CELERY, EVENT, assert_all_granted_once, celery_headers, event, submit, task_body
from tests.containers.support.application import COPIES, OWNERSHIPS, REWARDS, Application

pytestmark = pytest.mark.usefixtures("clean_queues", "no_scheduled_replay")

CONSUMERS = (REWARDS, OWNERSHIPS, COPIES)
MEGABYTE = "x" * 1024 * 1024
Message = tuple[str | bytes, dict[str, Any]]
"""A body and its AMQP properties."""


def reward_request() -> dict[str, Any]:
    return dict(
        task_id=str(uuid.uuid4()),
        user_id="poisoner",
        classification={"major_category": "재활용폐기물", "middle_category": "금속류", "minor_category": None},
        has_rules=True,
        insufficient=False,
    )


POISON: dict[str, Message] = {
    "not JSON": (b"\x80\x04}{", CELERY | {"headers": celery_headers()}),
    "another form": ('{"task": 1}', CELERY | {"headers": celery_headers()}),
    "no argument": ("[[], {}, {}]", CELERY | {"headers": celery_headers()}),
    "an argument that is no order": (task_body({"task": 1}), CELERY | {"headers": celery_headers()}),
    "a user of a megabyte": (
        task_body(reward_request() | {"user_id": MEGABYTE}),
        CELERY | {"headers": celery_headers()},
    ),
    "no headers": (task_body(reward_request()), CELERY),
    "no such task": (task_body(reward_request()), CELERY | {"headers": celery_headers() | {"task": "reward.nothing"}}),
    "a time to end": (
        task_body(reward_request()),
        CELERY | {"headers": celery_headers() | {"expires": "2000-01-01T00:00:00"}},
    ),
}
BAD_EVENTS: dict[str, Message] = {
    "not JSON": (b"\x80\x04}{", EVENT),
    "another form": ('{"task": 1}', EVENT),
    "data of another form": (event("poisoner", data={"user": 1}), EVENT),
    "a future version": (event("poisoner", type="reward.granted.v2"), EVENT),
    "a megabyte": (event("poisoner", padding=MEGABYTE), EVENT),
    "another content type": (event("poisoner"), CELERY),
}


def assert_dead_lettered_without_retry(broker: Broker, queue: str, poison: Mapping[str, Message]) -> None:
    """Asserts that each message is in the dead-letter queue, and was rejected on its first delivery."""
    dead = topology.dead_letter_queue(queue)

    def faults() -> list[str]:
        return sorted(letter["properties"]["message_id"] for letter in broker.messages(dead))

    wait_for(f"the dead letters of {queue}", lambda: faults() == sorted(poison))
    for letter in broker.messages(dead):
        [death] = letter["properties"]["headers"]["x-death"]
        assert (death["queue"], death["reason"], death["count"]) == (queue, "rejected", 1)


def test_poison_message_is_dead_lettered_without_affecting_others(
    application: Application, scans: Scans, model: ModelControl, broker: Broker, rows: RewardRows
) -> None:
    poisoned = {
        topology.REWARD_TASK.queue: (topology.REWARD.name, POISON),
        topology.SAVE_OWNERSHIP: (topology.CHARACTER.name, BAD_EVENTS),
        topology.SAVE_CHARACTER: (topology.CHARACTER.name, BAD_EVENTS),
    }
    before = application.restarts(*CONSUMERS)
    bystanders = submit(scans, rows, 5)
    for queue, (exchange, poison) in poisoned.items():
        for fault, (body, properties) in poison.items():
            broker.publish(exchange, queue, body, message_id=fault, **properties)
    bystanders += submit(scans, rows, 5, first=5)
    for queue, (_, poison) in poisoned.items():
        assert_dead_lettered_without_retry(broker, queue, poison)
    assert_all_granted_once(scans, rows, bystanders, 60)
    assert application.restarts(*CONSUMERS) == before
