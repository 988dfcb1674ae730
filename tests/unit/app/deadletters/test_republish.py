"""Tests how dead letters are republished."""

import pytest

from app import topology
from app.deadletters.broker import copy_for_archive, copy_for_dead_letter_queue, copy_for_work_queue
from app.deadletters.message import REPLAYS, REPLAYS_RUN, WORK_QUEUE
from app.messaging.publishing import PUBLISHED_AT
from tests.common.app.dead_letters import REWARD, reward_letter

REPLAYED_HEADERS = {REPLAYS: 2, REPLAYS_RUN: "before", PUBLISHED_AT: 1.0, "mine": [1]}


@pytest.mark.parametrize("queue", [queue.name for queue in topology.WORK_QUEUES])
def test_republish_reaches_only_target_queue(queue: str) -> None:
    item = copy_for_work_queue(reward_letter(), queue)
    reached = {
        binding.queue
        for binding in topology.BINDINGS
        if binding.exchange == item.exchange and binding.routing_key == item.routing_key
    }
    assert reached == {queue}
    assert item.exchange != topology.REWARD_EVENTS.name


def test_replay_resets_retries_and_death_header() -> None:
    headers = copy_for_work_queue(reward_letter(headers=REPLAYED_HEADERS), REWARD, replay="now").message.headers
    assert "x-death" not in headers, "RabbitMQ could drop the message as a dead-letter cycle"
    assert (headers["retries"], headers[REPLAYS], headers[REPLAYS_RUN], headers["mine"]) == (0, 3, "now", [1])
    assert headers[PUBLISHED_AT] > 1, "the publish timestamp was not reset"


def test_manual_retry_resets_replay_count() -> None:
    headers = copy_for_work_queue(reward_letter(headers=REPLAYED_HEADERS), REWARD).message.headers
    assert not {REPLAYS, REPLAYS_RUN} & set(headers)


def test_replay_links_new_trace_and_archive_keeps_old() -> None:
    letter = reward_letter(headers={"traceparent": "the former"})
    headers = copy_for_work_queue(letter, REWARD).message.headers
    assert headers["eco2-trace-link"] == "the former"
    assert "traceparent" not in headers, "the replay continues the original trace"
    assert copy_for_archive(letter).message.headers["traceparent"] == "the former"


def test_archived_letter_keeps_its_history() -> None:
    letter = reward_letter(headers=REPLAYED_HEADERS)
    item = copy_for_archive(letter)
    assert item.message.headers == {**letter.headers, WORK_QUEUE: REWARD}


def test_restore_resets_replay_count() -> None:
    item = copy_for_dead_letter_queue(reward_letter(headers=REPLAYED_HEADERS))
    assert REPLAYS not in item.message.headers
    assert "x-death" in item.message.headers


def test_republish_drops_unsafe_properties_and_headers() -> None:
    properties = {"user_id": "guest", "expiration": "1", "reply_to": "amq.rabbitmq.reply-to", "priority": 5}
    letter = reward_letter(properties=properties, headers={"CC": ["celery"], "BCC": [], "x-delivery-count": 3})
    item = copy_for_archive(letter)
    kept = {name for name in properties if name in item.message.properties}
    assert kept == {"priority"}
    assert item.message.properties["delivery_mode"] == 2
    assert not {"CC", "BCC", "x-delivery-count"} & set(item.message.headers)
