"""With Redis replicas and Sentinels, no accepted scan is lost or stuck when the primary fails."""

import sys
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from app.api.problems import RETRY_SECONDS
from lab.clients.rewards import RewardRows
from tests.common.clients import ModelControl, Scans, wait_for
from tests.common.load import Load, percentile
from tests.common.rewards import assert_all_granted_once, assert_granted, submit, submit_until_accepted
from tests.containers.support.application import API, Application
from tests.containers.support.disks import Disk
from tests.containers.support.replicated import SENTINELS, SERVERS, SentinelGroup, other_servers, replicated

pytestmark = [pytest.mark.rabbitmq, pytest.mark.usefixtures("clean_queues")]

TIMEOUT_SECONDS = 90

FILL_THE_LINKS = "local s = 'xxxxx' for _ = 1, 23 do s = s .. s end return redis.call('SET', 'filler', s)"
"""Writes 40 MiB, so that later writes stay in the primary's memory.

The socket buffers to a frozen replica can hold up to 36 MiB. Doubling the text is much faster than ``string.rep``.
"""


@pytest.fixture
def group(application: Application, tmp_path: Path) -> Iterator[SentinelGroup]:
    with replicated(application, tmp_path / "redis") as started:
        yield started


def assert_all_complete(load: Load) -> None:
    impolite = [str(post) for post in load.refused if not post.has_retry_after]
    assert not impolite, f"POSTs failed without a retryable response: {impolite}"
    left = load.not_completed(TIMEOUT_SECONDS)
    assert not left, f"{len(left)} of {len(load.accepted)} accepted scans did not complete: {left}"


def switch_over_under_load(group: SentinelGroup, scans: Scans) -> None:
    former = group.primary()
    with group.default_info_period(), Load(scans, per_second=4, seconds=6) as load:
        wait_for("a scan to be taken", lambda: load.accepted)
        group.switch_over(former)
    assert group.primary() != former
    assert not [str(post) for post in load.refused]
    assert_all_complete(load)


def assert_unconfirmed(scans: Scans, photo: Path) -> None:
    """Asserts that two requests with one key both get 503, although the second finds the scan and writes nothing."""
    with ThreadPoolExecutor() as threads:
        answers = list(threads.map(lambda _: scans.post(photo, **{"Idempotency-Key": "twice"}), range(2)))
    for response in answers:
        assert (response.status_code, response.json().get("cause")) == (503, "NotReplicated"), response.text
        assert response.headers["retry-after"] == str(RETRY_SECONDS)


def assert_streams_continue(scans: Scans, photo: Path, model: ModelControl) -> None:
    """A stream ends early when the API resubscribes, so the client may have to reconnect."""

    def is_told_to_its_end() -> bool:
        events = scans.events(scans.submit(photo))
        return len(events) > 1 and events[-1].data["status"] == "completed"

    with model.set(vision_seconds=0.5):
        wait_for("a stream that tells a scan's changes", is_told_to_its_end)


def test_switchover_rejects_no_scan_and_crash_loses_no_confirmed_write(
    group: SentinelGroup, scans: Scans, photo: Path, model: ModelControl, rows: RewardRows, application: Application
) -> None:
    switch_over_under_load(group, scans)

    primary = group.primary()
    with model.set(vision_seconds=3.0):
        under_way = submit(scans, rows, 4)
        wait_for("model calls", lambda: {scans.status(task_id)["status"] for task_id in under_way} == {"processing"})
    with application.frozen(*other_servers(primary)):
        assert group.redis_cli(primary, "eval", FILL_THE_LINKS, "0") == "OK"
        assert_unconfirmed(scans, photo)
        wait_for("the model's answers", lambda: model.read_counters()["counters"]["in_flight"] == 0)
        application.signal("KILL", primary)

    later = submit_until_accepted(scans, rows.user_id_at(len(under_way)))
    assert group.redis_cli(group.successor_of(primary), "exists", "filler") == "0", (
        "the test needs a failover that loses unconfirmed writes"
    )
    assert_all_granted_once(scans, rows, [*under_way, later], TIMEOUT_SECONDS)
    assert_streams_continue(scans, photo, model)


@pytest.mark.long
def test_clients_fail_over_when_primary_and_sentinel_are_unreachable(
    group: SentinelGroup, scans: Scans, photo: Path, model: ModelControl, rows: RewardRows, application: Application
) -> None:
    # Open many connections, which then stay idle in their pools.
    assert_granted(scans, submit(scans, rows, 20, per_second=1000), TIMEOUT_SECONDS)
    primary = group.primary()
    with Load(scans, per_second=4, seconds=30) as load:
        start = time.monotonic()
        wait_for("scans to be taken", lambda: len(load.accepted) > 4)
        with application.frozen(primary, "sentinel-0"):
            died = time.monotonic() - start
            while group.primary() == primary:
                assert application.is_ready(API), "the failover made the API unready"
            load.wait()
            assert_streams_continue(scans, photo, model)
            assert_all_complete(load)
            erased = scans.submit(photo, user="leaving")
            application.exec(API, "python", "-m", "app.erasure", "leaving")
            assert scans.http.get(f"/task/{erased}/status").status_code == 404
    again = min(post.at_seconds + post.seconds for post in load.accepted if post.at_seconds > died) - died
    late = [post for post in load.posts if post.at_seconds > died + 15]
    median = percentile((post.seconds for post in late), 0.5)
    sys.stdout.write(
        f"accepted again after {again:.1f} s; {len(load.refused)} refused; then {median:.3f} s for a POST\n"
    )
    assert {post.status for post in late} == {202}
    assert median < 0.4, "POSTs wait for the unreachable primary or Sentinel"


@pytest.mark.long
def test_primary_resumed_during_failover_loses_no_confirmed_write(
    group: SentinelGroup, scans: Scans, application: Application
) -> None:
    primary = group.primary()
    with Load(scans, per_second=10, seconds=35) as load:
        wait_for("scans to be taken", lambda: len(load.accepted) > 4)
        with application.frozen(primary):
            group.wait_for_promotion(other_servers(primary))
    assert group.primary() != primary
    sys.stdout.write(f"{len(load.refused)} of {len(load.posts)} refused\n")
    assert_all_complete(load)


@pytest.mark.long
def test_refused_switchover_rejects_no_scan(group: SentinelGroup, scans: Scans, application: Application) -> None:
    primary = group.primary()
    group.deny_briefly(SENTINELS, "sentinel|failover")
    switch_over_under_load(group, scans)
    assert "answered: NOPERM" in application.logs(primary)


@pytest.mark.long
def test_switchover_rejects_no_scan_with_limits(application: Application, scans: Scans, tmp_path: Path) -> None:
    with replicated(application, tmp_path / "redis", USER_SCANS_PER_DAY="1000") as group:
        switch_over_under_load(group, scans)


@pytest.mark.long
@pytest.mark.privileged
def test_disk_that_stalls_for_three_seconds_starts_no_failover(
    application: Application, scans: Scans, photo: Path, tmp_path: Path
) -> None:
    (tmp_path / "data").mkdir()
    with Disk(tmp_path / "data", tmp_path) as disk, replicated(application, tmp_path / "redis", disk.folder) as group:
        with Load(scans, per_second=5, seconds=25, photo=photo) as load:
            for _ in range(3):
                accepted = len(load.accepted)
                wait_for("more scans", lambda accepted=accepted: len(load.accepted) > accepted + 15)
                with disk.stalled():
                    time.sleep(3)
        assert_all_complete(load)
        assert group.primary() == "server-0"
        assert not any("+try-failover" in application.logs(sentinel) for sentinel in SENTINELS)
        sys.stdout.write(f"{len(load.refused)} of {len(load.posts)} refused\n")


@pytest.mark.long
def test_deleted_data_leaves_the_files_of_every_server(group: SentinelGroup, application: Application) -> None:
    def list_holders() -> list[str]:
        found = (application.exec(server, "grep", "-rl", "a-secret", "/data", check=False).stdout for server in SERVERS)
        return [files for files in found if files]

    assert group.redis_cli(group.primary(), "set", "photo", "a-secret") == "OK"
    wait_for("a copy on each server", lambda: len(list_holders()) == len(SERVERS))
    assert group.redis_cli(group.primary(), "del", "photo") == "1"
    wait_for("the copies to leave", lambda: not list_holders())
