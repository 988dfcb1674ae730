"""Tests how confirms are matched to messages. tests/containers/test_confirms.py uses a real broker."""

import threading
from concurrent.futures import ThreadPoolExecutor
from types import SimpleNamespace

import pytest
from amqp import Message
from amqp.exceptions import MessageNacked

from app.messaging import confirms
from app.messaging.confirms import CONFIRM_SECONDS, Confirm, ConfirmChannel, Publication, PublisherPool
from tests.common.app.brokers import FakeConnection
from tests.common.clients import wait_for

ITEM = Publication("x", "k", Message(b"b"))


def test_confirms_may_be_batched_and_out_of_order(monkeypatch):
    channel = FakeConnection(monkeypatch, ("basic_ack", 4, False), ("basic_ack", 2, True), ("basic_nack", 3, True))
    batch = [Confirm(ITEM) for _ in range(4)]
    ConfirmChannel(channel).publish(batch)
    with pytest.raises(MessageNacked):
        batch.pop(2).wait()
    for confirm in batch:
        confirm.wait()


def test_batch_shares_one_confirm_timeout(monkeypatch):
    channel = FakeConnection(monkeypatch, ("basic_ack", 1, False), ("basic_ack", 2, False))
    waits = []

    def answer_after_three_seconds(connection, timeout_seconds):
        waits.append(timeout_seconds)
        connection.answer()

    monkeypatch.setattr(confirms, "receive_frames", answer_after_three_seconds)
    monkeypatch.setattr(confirms, "time", SimpleNamespace(monotonic=lambda: 3 * len(waits)))
    with pytest.raises(TimeoutError):
        ConfirmChannel(channel).publish([Confirm(ITEM) for _ in range(3)])
    assert waits == [CONFIRM_SECONDS, CONFIRM_SECONDS - 3, CONFIRM_SECONDS - 6]


def test_confirm_timeout_discards_connection(monkeypatch):
    silent = FakeConnection(monkeypatch)
    new = FakeConnection(monkeypatch, ("basic_ack", 1, False))
    pool = PublisherPool([new, silent].pop, connections=1)
    with pytest.raises(TimeoutError):
        pool.publish(ITEM)
    pool.publish(ITEM)
    assert (silent.collect.call_count, silent.send_method.call_count, new.send_method.call_count) == (1, 1, 1)


def test_only_unconfirmed_messages_of_batch_fail(monkeypatch):
    connection = FakeConnection(monkeypatch, ("basic_ack", 1, False), ("basic_ack", 4, True))
    may_go_on = threading.Event()
    connection.send_method.side_effect = lambda *_: may_go_on.wait(30)
    pool = PublisherPool([connection].pop, connections=1)
    with ThreadPoolExecutor(6) as threads:
        calls = [threads.submit(pool.publish, ITEM)]
        wait_for("the first to be sent", lambda: connection.send_method.called, every_seconds=0.001)
        calls += [threads.submit(pool.publish, ITEM) for _ in range(5)]
        wait_for("the others to wait", lambda: len(pool._next_batch) == 5, every_seconds=0.001)
        may_go_on.set()
    assert [type(call.exception()) for call in calls if call.exception()] == [TimeoutError] * 2
