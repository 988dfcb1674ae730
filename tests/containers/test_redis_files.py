"""Redis' files keep everything that the application has confirmed, and nothing that it has promised to delete."""

import os
import sys
import time
import uuid
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

import pytest

from app.authz.blocklist import BlockStore
from app.state.record import photo_key
from infra.library.kubernetes.resources import amount
from infra.library.settings.keys import defaults
from tests.common.clients import Scans, wait_for
from tests.common.load import Load
from tests.containers.support.application import WORKER, Application
from tests.containers.support.disks import Disk

pytestmark = [pytest.mark.privileged, pytest.mark.usefixtures("clean_queues")]

TIMEOUT_SECONDS = 120
ERASURE_SECONDS = 600
PHOTO_BYTES = 150_000
ADD_FILLERS = "for i = 1, 50000 do redis.call('SET', 'filler:' .. i, 1, 'EX', 60) end"


@pytest.fixture
def volume(application: Application) -> Path:
    return application.volume_folder("redis", "/data")


@pytest.fixture
def disk(application: Application, volume: Path, tmp_path: Path) -> Iterator[Disk]:
    with application.healthy_afterwards(), application.without("redis"), Disk(volume, tmp_path) as mounted:
        application.start("redis")
        try:
            application.wait_until_healthy()
            yield mounted
        finally:
            application.stop("redis")


def find_in_files(volume: Path, *secrets: bytes) -> list[bytes]:
    """Returns the secrets that are in any file."""
    while True:
        # A rewrite may replace a file meanwhile.
        with suppress(FileNotFoundError):
            contents = [file.read_bytes() for file in volume.rglob("*") if not file.is_dir()]
            break
    return [secret for secret in secrets if any(secret in content for content in contents)]


def submit_private_scan(application: Application, photo: Path, volume: Path) -> tuple[str, str, list[bytes]]:
    """Returns a waiting scan's ID and user, and the bytes of its photo and question, which are now on the volume."""
    user, question = f"user-{uuid.uuid4()}", f"question-{uuid.uuid4()}"
    response = application.scans.http.post(
        "/classify/async",
        files={"image": photo.read_bytes()},
        data={"user_input": question},
        headers={"X-User-ID": user},
    )
    task_id = response.raise_for_status().json()["task_id"]
    with application.redis(binary=True) as redis:
        secrets = [redis.get(photo_key(task_id)), question.encode()]
    wait_for("the scan on the volume", lambda: find_in_files(volume, *secrets) == secrets)
    return task_id, user, secrets


def test_power_loss_undoes_no_scan_result_erasure_or_token_block(
    application: Application, scans: Scans, photo: Path, disk: Disk
) -> None:
    erased = scans.submit(photo, user="leaving")
    scans.finish(erased)
    with Load(scans, per_second=10, seconds=6, photo=photo) as load, application.redis(binary=True) as redis:
        completed = scans.finish(scans.submit(photo))
        assert scans.http.delete("/me", headers={"X-User-ID": "leaving"}).status_code == 204
        just_accepted = scans.submit(photo)
        BlockStore(redis).block_token("stolen", time.time() + 3600)
        disk.cut_power()
        with application.without("redis"):
            disk.restore_power()
    application.wait_until_healthy()

    with application.redis(binary=True) as redis:
        assert "stolen" in BlockStore(redis).load()[0]
    assert scans.http.get(f"/task/{erased}/status").status_code == 404
    assert scans.status(completed["task_id"])["status"] == "completed"
    assert scans.finish(just_accepted, TIMEOUT_SECONDS)["status"] == "completed"
    assert load.accepted
    assert not load.not_completed(TIMEOUT_SECONDS)


def test_erased_and_completed_photos_leave_the_volume(
    application: Application, scans: Scans, photo: Path, volume: Path
) -> None:
    with application.env("redis", REWRITE_SECONDS="2"):
        with application.without(WORKER):
            _, user, erased = submit_private_scan(application, photo, volume)
            scans.http.delete("/me", headers={"X-User-ID": user}).raise_for_status()
            wait_for("the erased data to leave", lambda: not find_in_files(volume, *erased, user.encode()))
            task_id, _, completed = submit_private_scan(application, photo, volume)
        assert scans.finish(task_id, TIMEOUT_SECONDS)["status"] == "completed"
        wait_for("the completed scan's input to leave", lambda: not find_in_files(volume, *completed))


def test_stop_removes_deleted_and_expired_data_from_the_volume(application: Application, volume: Path) -> None:
    """Among many keys that expire later, Redis would take minutes to notice the expired one.

    The rewrite is slowed to at least 10 seconds, as on a slow disk.
    """
    deleted, expired = (str(uuid.uuid4()).encode() for _ in range(2))
    with application.redis() as redis:
        redis.eval(ADD_FILLERS, 0)
        redis.config_set("rdb-key-save-delay", 200)
        redis.set("deleted", deleted)
        redis.delete("deleted")
        redis.set("expired", expired, px=1)
    with application.healthy_afterwards(), application.without("redis"):
        assert application.exit_code("redis") == 0
        assert not find_in_files(volume, deleted, expired), application.logs("redis")


def test_simultaneous_rewrites_both_succeed(application: Application) -> None:
    """A stop may coincide with the periodic rewrite, and Redis refuses a second one while the first is running."""
    rewrite = "REDISCLI_AUTH=$REDIS_PASSWORD sh /etc/eco2/redis-rewrite.sh"
    with application.redis() as redis:
        redis.eval(ADD_FILLERS, 0)
        redis.config_set("rdb-key-save-delay", -10)  # Every tenth key waits, so the rewrites overlap.
        try:
            codes = application.exec("redis", "sh", "-c", f"{rewrite} & {rewrite}; echo $?; wait $!; echo $?").stdout
        finally:
            redis.config_set("rdb-key-save-delay", 0)
    assert codes.split() == ["0", "0"]


def test_start_removes_deleted_data_and_leftovers_from_the_volume(application: Application, volume: Path) -> None:
    secret = str(uuid.uuid4())
    with application.redis() as redis:
        redis.set("deleted", secret)
        redis.delete("deleted")
    for name in ("dump.rdb", "damaged.aof", "temp-rewriteaof-bg-7.aof"):
        (volume / name).write_text(secret)
    with application.healthy_afterwards():
        application.kill("redis")
        wait_for("the deleted data to leave", lambda: not find_in_files(volume, secret.encode()))


@pytest.mark.long
@pytest.mark.timeout(2 * ERASURE_SECONDS)
def test_erased_photo_leaves_the_volume_within_ten_minutes_by_default(
    application: Application, scans: Scans, photo: Path, volume: Path
) -> None:
    with application.without(WORKER):
        _, user, secrets = submit_private_scan(application, photo, volume)
        scans.http.delete("/me", headers={"X-User-ID": user}).raise_for_status()
    wait_for("the erased data to leave", lambda: not find_in_files(volume, *secrets), ERASURE_SECONDS, every_seconds=5)


@pytest.mark.long
def test_rewrite_of_a_full_redis_stays_within_the_pods_memory(application: Application) -> None:
    """Replaces 100 photos per second during a rewrite that is slowed to the 125 MB/s of a gp3 volume."""
    photo = os.urandom(PHOTO_BYTES)
    with application.healthy_afterwards(), application.redis(binary=True) as redis:
        count = 0
        try:
            while (memory := redis.info("memory"))["used_memory"] < 0.97 * memory["maxmemory"]:
                redis.set(f"filler:{count}", photo)
                count += 1
            wait_for("earlier rewrites", lambda: not redis.info("persistence")["aof_rewrite_in_progress"], 300)
            redis.config_set("rdb-key-save-delay", PHOTO_BYTES // 125)
            redis.bgrewriteaof()
            peak = 0
            while (about := redis.info())["aof_rewrite_in_progress"]:
                peak = max(peak, about["used_memory_rss"] + about["current_cow_peak"])
                for _ in range(10):
                    count -= 1
                    redis.delete(f"filler:{count}")
                    redis.set(f"filler:new:{count}", photo)
                time.sleep(0.1)
            assert about["aof_last_bgrewrite_status"] == "ok"
        finally:
            redis.config_set("rdb-key-save-delay", 0)
            redis.delete(*redis.keys("filler:*"))
    sys.stdout.write(f"data {about['used_memory'] >> 20} MiB, peak {peak >> 20} MiB\n")
    assert about["used_memory"] < peak < amount(defaults()["redisMemoryLimit"])
