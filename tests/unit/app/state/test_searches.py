"""Tests the stores that search for unfinished scans. The container tests cover their scripts."""

import json
import math
from unittest.mock import Mock

from app import topology
from app.state.ending import EndingStore
from app.state.resuming import ResumingStore


def fake_redis(*pages, outbox=()):
    """Returns a client whose scripts return these pages, by their cursor."""

    def run_script(_, argv):
        cursor = int(json.loads(argv[0])[1]["cursor"])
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


def test_one_caller_claims_the_search_until_the_claim_expires(clock):
    expiries = {}

    def set_key(key, _, nx=False, ex=math.inf):
        if nx and expiries.get(key, 0) > clock.now:
            return None
        expiries[key] = clock.now + ex
        return True

    store = ResumingStore(Mock(set=set_key))
    for now, is_claimed in ((0, True), (59, False), (61, True)):
        clock.now = now
        assert store.claim_search(60) is is_claimed
