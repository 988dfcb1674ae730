"""Tests the information that is read from a dead letter."""

import json
from datetime import UTC, datetime
from typing import Any
from uuid import uuid4

import pytest

from app import topology
from app.deadletters.message import REPLAYS, WORK_QUEUE
from app.domain.rewards import Character
from app.events import CONTENT_TYPE, RewardGranted, write_event
from app.messaging.publishing import PUBLISHED_AT
from tests.common.app.dead_letters import DIED_AT, REWARD, death, reward_letter, task_body

SCAN = str(uuid4())
RULE = topology.RULE.queue


def test_work_queue_skips_delay_queues_in_death_header() -> None:
    waited = [death(topology.dead_letter_queue(RULE), "expired"), death(RULE), death(topology.SCAN_LADDER[0].name)]
    letter = reward_letter(queue=topology.archive_queue(RULE), headers={"x-death": waited})
    assert (letter.work_queue, letter.reason) == (RULE, "rejected")
    assert letter.died_at == DIED_AT.replace(tzinfo=UTC)


@pytest.mark.parametrize("deaths", [None, "x", [], ["x"], [{}]])
def test_work_queue_falls_back_to_dead_letter_queue_name(deaths: object) -> None:
    letter = reward_letter(headers={"x-death": deaths})
    assert (letter.work_queue, letter.reason, letter.died_at) == (REWARD, "?", None)


def unrouted(**changes: Any) -> Any:
    fields = {"queue": topology.UNROUTED_QUEUE, "headers": {"x-death": None}, "routing_key": RULE}
    return reward_letter(**fields | changes)


@pytest.mark.parametrize(
    "letter",
    [
        unrouted(),
        unrouted(headers={"x-death": [death(topology.ALTERNATE.name, "expired", **{"routing-keys": [RULE]})]}),
        unrouted(
            queue=topology.archive_queue("unrouted"), headers={WORK_QUEUE: RULE, "x-death": None}, routing_key="x"
        ),
        unrouted(
            queue=topology.archive_queue("unrouted"),
            headers={"x-death": [death(topology.UNROUTED_QUEUE, "expired", **{"routing-keys": [RULE]})]},
            routing_key="x",
        ),
    ],
    ids=["straight from its exchange", "as it comes", "archived by us", "archived by the broker"],
)
def test_unrouted_work_queue_comes_from_routing_key(letter: Any) -> None:
    assert (letter.work_queue, letter.reason) == (RULE, "unrouted")


def test_unknown_routing_key_has_no_work_queue() -> None:
    assert unrouted(routing_key="nothing").work_queue is None


def test_unrouted_age_comes_from_publish_time() -> None:
    sent = unrouted(headers={"x-death": None, PUBLISHED_AT: 1767268800.0}).died_at
    assert sent is not None
    assert sent.timestamp() == 1767268800


@pytest.mark.parametrize(
    "where",
    [
        {"body": json.dumps([[SCAN], {}, {}]).encode()},
        {"body": task_body(SCAN)},
        {"body": json.dumps({"data": {"task_id": SCAN}}).encode()},
        {"body": b"garbage", "headers": {"root_id": SCAN}},
        {"body": b"garbage", "headers": {"id": SCAN}},
        {"body": b"garbage", "headers": {"id": None}, "properties": {"message_id": SCAN}},
    ],
)
def test_task_id_is_found_in_body_or_headers(where: dict[str, Any]) -> None:
    assert reward_letter(**where).task_id == SCAN


@pytest.mark.parametrize("body", [b"", b"[]", b"[[]]", b"[[{}]]", b'[["x"]]', b"[" * 60_000, b"1" * 100_000, b"\xff"])
def test_unreadable_body_has_no_task_id(body: bytes) -> None:
    assert reward_letter(body=body, headers={"id": "x"}).task_id is None


@pytest.mark.parametrize(("header", "replays"), [(2, 2), (None, 0), ("3", 0), (True, 0), (-1, 0)])
def test_replays_are_counted_in_a_header(header: object, replays: int) -> None:
    assert reward_letter(headers={REPLAYS: header}).replays == replays


JSON = {"content_type": "application/json", "content_encoding": "utf-8"}


def event_letter(queue: str, body: bytes | None = None, content_type: str = CONTENT_TYPE) -> Any:
    character = Character(code="char-can", name="메탈리", type="금속류", dialog="반가워")
    event = RewardGranted(task_id=str(uuid4()), user_id="u1", character=character, granted_at=datetime.now(UTC))
    return reward_letter(
        queue=topology.dead_letter_queue(queue),
        headers={"x-death": [death(queue)]},
        properties={"content_type": content_type},
        body=write_event(event) if body is None else body,
    )


def test_reward_and_event_are_readable() -> None:
    assert reward_letter().is_readable
    for queue in (topology.SAVE_OWNERSHIP, topology.SAVE_CHARACTER):
        assert event_letter(queue).is_readable


def test_every_replayed_queue_has_a_reader() -> None:
    assert set(topology.REPLAYED_QUEUES) == {REWARD, topology.SAVE_OWNERSHIP, topology.SAVE_CHARACTER}


@pytest.mark.parametrize(
    "fault",
    [
        {"body": b"garbage"},
        {"body": b"x" * 1024 * 1024},
        {"body": json.dumps([[{"task_id": "x"}], {}, {}]).encode()},
        {"body": json.dumps([[str(uuid4())], {}, {}]).encode()},
        {"body": task_body() + b"]"},
        {"headers": {"task": "scan.nothing"}},
        {"headers": {"id": None}},
        {"headers": {"eta": "2999-01-01T00:00:00"}},
        {"headers": {"expires": "2000-01-01T00:00:00"}},
        {"properties": {**JSON, "content_type": "application/x-python-serialize"}},
        {"properties": {}},
    ],
)
def test_invalid_reward_is_unreadable(fault: dict[str, Any]) -> None:
    assert not reward_letter(**fault).is_readable


@pytest.mark.parametrize(
    "fault",
    [{"body": b"garbage"}, {"body": b"{}"}, {"content_type": "text/plain"}, {"body": b'{"type": "reward.granted.v9"}'}],
)
def test_invalid_event_is_unreadable(fault: dict[str, Any]) -> None:
    assert not event_letter(topology.SAVE_OWNERSHIP, **fault).is_readable
