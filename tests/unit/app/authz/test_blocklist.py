"""Tests the in-memory blocklist, and how it is updated from Redis and from messages."""

import json
import time
from types import SimpleNamespace
from typing import Any

import pytest
from pydantic import ValidationError

from app.authz.blocklist import BlockList, BlockStore, Change

NOW = 1000.0


@pytest.fixture
def blocklist() -> BlockList:
    return BlockList(clock=lambda: NOW)


def block(version: int, until: float = NOW + 60) -> Change:
    return Change(type="block", jti="a", until=until, version=version)


def unblock(version: int) -> Change:
    return Change(type="unblock", jti="a", version=version)


def test_token_is_blocked_until_it_expires(blocklist: BlockList) -> None:
    blocklist.replace({"a": NOW + 1, "b": NOW}, version=1)
    assert blocklist.is_blocked("a")
    assert not blocklist.is_blocked("b")
    assert not blocklist.is_blocked("c")


def test_empty_blocklist_counts_as_loaded(blocklist: BlockList) -> None:
    assert not blocklist.is_loaded
    blocklist.replace({}, version=0)
    assert blocklist.is_loaded


def test_blocklist_applies_changes(blocklist: BlockList) -> None:
    blocklist.replace({}, version=0)
    blocklist.apply(block(1))
    assert blocklist.is_blocked("a")
    blocklist.apply(unblock(2))
    assert not blocklist.is_blocked("a")


def test_already_loaded_changes_are_ignored(blocklist: BlockList) -> None:
    blocklist.replace({}, version=2)
    blocklist.apply(block(1))
    assert not blocklist.is_blocked("a"), "an outdated change blocked the token again"


@pytest.mark.parametrize(
    ("first", "second", "is_blocked"), [(unblock(5), block(4), False), (block(5), unblock(4), True)]
)
def test_out_of_order_changes_converge(first: Change, second: Change, is_blocked: bool, blocklist: BlockList) -> None:
    blocklist.replace({}, version=3)
    blocklist.apply(first)
    blocklist.apply(second)
    assert blocklist.is_blocked("a") == is_blocked


def test_blocklist_accepts_version_reset(blocklist: BlockList) -> None:
    blocklist.replace({"a": NOW + 60}, version=90)
    blocklist.replace({}, version=0)
    blocklist.apply(block(1))
    assert blocklist.is_blocked("a"), "a change after the version reset was ignored"


def test_load_drops_expired_entries() -> None:
    now = time.time()
    pages = [(b"a", now - 1), (b"b", now + 60)]
    redis: Any = SimpleNamespace(get=lambda _: b"7", zscan_iter=lambda *_, **__: pages, register_script=str)
    assert BlockStore(redis).load() == ({"b": now + 60}, 7)


@pytest.mark.parametrize(
    ("change", "message"),
    [
        (block(7), {"type": "block", "jti": "a", "until": NOW + 60, "version": 7}),
        (unblock(8), {"type": "unblock", "jti": "a", "until": None, "version": 8}),
    ],
)
def test_change_message_format_is_stable(change: Change, message: dict[str, object]) -> None:
    assert change.model_dump() == message
    assert Change.model_validate_json(json.dumps(message)) == change


@pytest.mark.parametrize(
    "body",
    [
        b"",
        b"[]",
        b"\xff",
        b'{"type": "block", "jti": "a", "version": 1}',
        b'{"type": "unblock", "jti": "a", "until": 5, "version": 1}',
        b'{"type": "block", "jti": "", "until": 5, "version": 1}',
        b'{"type": "block", "jti": "a", "until": 5}',
        b'{"type": "block", "jti": "a", "until": NaN, "version": 1}',
        b'{"type": "erase", "jti": "a", "until": 5, "version": 1}',
    ],
)
def test_invalid_change_message_is_rejected(body: bytes) -> None:
    with pytest.raises(ValidationError):
        Change.model_validate_json(body)
