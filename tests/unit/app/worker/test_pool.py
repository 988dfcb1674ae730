"""Tests when a worker sends its acknowledgements."""

from unittest.mock import Mock

import pytest

from app.worker.pool import DrainingPool


class FakeLoop:
    """A fake event loop that runs ``call_soon`` callbacks immediately, and holds timers until the test fires them."""

    def __init__(self):
        self.timers = []

    def call_soon(self, work, *args):
        work(*args)

    def call_later(self, seconds, work):
        self.timers.append(work)

    def run_once(self): ...


@pytest.fixture
def loop():
    return FakeLoop()


@pytest.fixture
def pool(loop):
    pool = DrainingPool(limit=6)
    pool.register_with_event_loop(loop)
    return pool


def finish_messages(pool, count):
    messages = [Mock() for _ in range(count)]
    for message in messages:
        pool.acknowledge(message)
    return messages


def ack_counts(messages):
    return [message.ack.call_count for message in messages]


def test_acks_are_batched(pool, loop):
    for _ in range(2):
        messages = finish_messages(pool, 3)
        assert (ack_counts(messages), len(loop.timers)) == ([0, 0, 0], 1)
        loop.timers.pop()()
        assert ack_counts(messages) == [1, 1, 1]


def test_acks_flush_before_prefetch_is_exhausted(pool):
    assert ack_counts(finish_messages(pool, 4)) == [1] * 4


def test_lost_connection_does_not_block_later_acks(pool, loop):
    [old] = finish_messages(pool, 1)
    old.channel.connection = None
    loop.timers.clear()
    pool.register_with_event_loop(loop)
    [new] = finish_messages(pool, 1)
    loop.timers.pop()()
    assert ack_counts([old, new]) == [0, 1]


def test_failed_ack_closes_connection(pool, loop):
    [message] = finish_messages(pool, 1)
    message.ack.side_effect = BlockingIOError
    loop.timers.pop()()
    assert message.channel.connection.sock.shutdown.called, (
        "the connection stays open, so the message is not redelivered"
    )


def test_pool_stop_flushes_acks(pool, monkeypatch):
    monkeypatch.setattr("app.worker.pool._LAST_ACKS_SECONDS", 0)
    before = finish_messages(pool, 1)
    pool.on_stop()
    assert ack_counts(before) == ack_counts(finish_messages(pool, 1)) == [1]
