"""Tests when a worker sends its acknowledgements."""

from unittest.mock import Mock

import pytest

from app.worker.pool import DrainingPool


class Loop:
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
    return Loop()


@pytest.fixture
def pool(loop):
    made = DrainingPool(limit=6)
    made.register_with_event_loop(loop)
    return made


def done(pool, count):
    messages = [Mock() for _ in range(count)]
    for message in messages:
        pool.acknowledge(message)
    return messages


def sent(messages):
    return [message.ack.call_count for message in messages]


def test_acknowledgements_wait_for_each_other_again_and_again(pool, loop):
    for _ in range(2):
        messages = done(pool, 3)
        assert (sent(messages), len(loop.timers)) == ([0, 0, 0], 1)
        loop.timers.pop()()
        assert sent(messages) == [1, 1, 1]


def test_they_do_not_wait_until_the_broker_holds_messages_back(pool):
    assert sent(done(pool, 4)) == [1] * 4


def test_a_lost_connection_keeps_no_later_message_unacknowledged(pool, loop):
    [old] = done(pool, 1)
    old.channel.connection = None
    loop.timers.clear()
    pool.register_with_event_loop(loop)
    [new] = done(pool, 1)
    loop.timers.pop()()
    assert sent([old, new]) == [0, 1]


def test_a_connection_that_takes_no_acknowledgement_is_given_up(pool, loop):
    [message] = done(pool, 1)
    message.ack.side_effect = BlockingIOError
    loop.timers.pop()()
    assert message.channel.connection.sock.shutdown.called, "the message would stay with this worker"


def test_a_pool_that_stops_sends_all_at_once(pool, monkeypatch):
    monkeypatch.setattr("app.worker.pool._LAST_ACKS_SECONDS", 0)
    before = done(pool, 1)
    pool.on_stop()
    assert sent(before) == sent(done(pool, 1)) == [1]
