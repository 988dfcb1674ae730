"""Tests how the stores read the pages of their search scripts. The container tests cover the scripts themselves."""

from unittest.mock import Mock

from app import topology
from app.state._ending import EndingStore
from app.state._resuming import ResumingStore


def fake_redis(*pages, outbox=()):
    """Returns a client whose scripts return these pages, by their cursor."""

    def run_script(args):
        cursor = int(args[-1])
        return b"%d" % ((cursor + 1) % len(pages)), pages[cursor]

    entries = [(b"1-0", {b"task_id": task_id}) for task_id in outbox]
    return Mock(register_script=lambda _: run_script, xrange=lambda _: entries)


def test_queued_scans_of_all_pages_are_listed_once_and_oldest_first():
    redis = fake_redis([(b"new", 1, 30)], [], [(b"old", 2, 10), (b"new", 1, 30)])
    listed = [(scan.task_id, scan.queue) for scan in ResumingStore(redis).list_queued()]
    assert listed == [("old", topology.CHAIN[1].queue), ("new", topology.CHAIN[0].queue)]


def test_scan_in_the_outbox_is_expected_in_no_queue():
    redis = fake_redis([(b"published", 1, 10), (b"unpublished", 1, 20)], outbox=[b"unpublished"])
    assert [scan.task_id for scan in ResumingStore(redis).list_queued()] == ["published"]


def test_unfinished_scan_is_overdue_after_the_ttl():
    recent = (b"recent", b"u1", 59_999, 1)
    redis = fake_redis([recent], [(b"overdue", b"u2", 60_000, 0), recent])
    listed = EndingStore(redis, ttl_seconds=60).list_unfinished()
    assert listed == [("recent", "u1", False, True), ("overdue", "u2", True, False)]
