"""With Kafka, events reach the topics and are applied once, whichever component fails."""

import os
import uuid
from collections import Counter
from collections.abc import Iterator
from contextlib import ExitStack

import httpx
import pytest

from app.events import RewardGranted, ScanCompleted
from lab.clients.rewards import RewardRows
from tests.common.clients import wait_for
from tests.common.rewards import CAN, assert_all_granted_once, assert_every_event_once, reward_of, submit
from tests.common.topics import published
from tests.containers.support.application import CONNECT, EVENTS, KAFKA, OUTBOX, Application
from tests.containers.support.postgres_failover import PORT, promote, severed

pytestmark = pytest.mark.long

SCANS = 40
_DOCUMENTED_COMMAND = (
    "python3 -m eco2 compose exec character python -m app.events replay --from 2026-01-01 --consumer kafka"
)
REPLAY = _DOCUMENTED_COMMAND.partition(" character ")[2].split()
LOST = "outbox_slots_lost_total"
_NO_SLOT = "SELECT pg_drop_replication_slot('outbox')"
SUCCESSORS = {
    "a standby": [_NO_SLOT],
    "a former primary, whose slot lacks the events": [
        "SELECT pg_replication_slot_advance('outbox', pg_current_wal_flush_lsn())"
    ],
    "a copy of the tables alone": [
        _NO_SLOT,
        "DROP PUBLICATION outbox",
        "DROP OWNED BY debezium",
        "DROP ROLE debezium",
        "REVOKE CONNECT ON DATABASE character FROM PUBLIC",
    ],
}
"""The kinds of new primary, and the statements that turn a promoted server into each kind."""


@pytest.fixture(scope="module")
def application(tmp_path_factory: pytest.TempPathFactory, pytestconfig: pytest.Config) -> Iterator[Application]:
    """Starts a separate instance and shows the progress, because the first start builds the Kafka image."""
    name = f"eco2-test-{os.environ.get('PYTEST_XDIST_WORKER', 'gw0')}-kafka"
    capture = pytestconfig.pluginmanager.getplugin("capturemanager")
    with ExitStack() as stack:
        with capture.global_and_fixture_disabled():
            running = stack.enter_context(Application(name, tmp_path_factory.mktemp(name), "kafka"))
        stack.enter_context(running.model.set(vision_seconds=0.0, answer_seconds=0.0))
        yield running


@pytest.fixture
def rows(application: Application) -> RewardRows:
    return RewardRows(application.query, f"test-{uuid.uuid4().hex[:12]}")


Ids = Counter[tuple[str, str]]
"""The number of events, by type and scan."""


def stored_events(rows: RewardRows) -> Ids:
    return Counter(rows.query(f"SELECT type, id FROM events WHERE subject LIKE '{rows.prefix}-%'"))


def topic_events(application: Application, rows: RewardRows) -> Ids:
    """Reads the events from the topics, as an external consumer would."""
    return Counter(published(f"127.0.0.1:{application.port(KAFKA, 19092)}", rows.prefix))


def visible_scans(application: Application, user: str) -> int:
    """Returns the scans that the user sees."""
    response = application.scans.http.get("/me", headers={"X-User-ID": user})
    return sum(category["count"] for category in response.json().get("scans", []))


def test_scan_is_rewarded_through_kafka(application: Application, rows: RewardRows) -> None:
    scans = application.scans
    user = rows.user_id_at(0)
    first = reward_of(scans.settle(scans.submit_url(CAN, user=user)))
    assert first["status"] == "granted"
    second = reward_of(scans.settle(scans.submit_url(CAN, user=user)))
    assert second == {"status": "owned", "character": first["character"]}
    wait_for("its rows", rows.are_complete)
    wait_for("the user's own page", lambda: visible_scans(application, user) == 2)
    found = topic_events(application, rows)
    assert found == stored_events(rows)
    assert Counter(kind for kind, _ in found) == {ScanCompleted.type: 2, RewardGranted.type: 1}


def test_stored_events_can_be_republished_to_topics(application: Application, rows: RewardRows) -> None:
    application.scans.settle(application.scans.submit_url(CAN, user=rows.user_id_at(0)))
    stored = stored_events(rows)
    application.exec("character", *REPLAY)
    wait_for("each event twice", lambda: topic_events(application, rows) == stored + stored)


def test_pending_topic_events_do_not_restore_erased_user(application: Application, rows: RewardRows) -> None:
    scans = application.scans
    user = rows.user_id_at(0)
    scans.settle(scans.submit_url(CAN, user=user))
    with application.without(EVENTS):
        scans.finish(scans.submit_url(CAN, user=user))
        wait_for("the second scan's event", lambda: len(stored_events(rows)) == 3)
        stored = stored_events(rows)
        application.exec("character", *REPLAY)
        wait_for("each event twice", lambda: topic_events(application, rows) == stored + stored)
        assert scans.http.delete("/me", headers={"X-User-ID": user}).status_code == 204
    # This scan's events follow the old ones in the user's partitions.
    tasks = [scans.submit_url(CAN, user=user)]
    assert_all_granted_once(scans, rows, tasks, 120)
    wait_for("the user's own page", lambda: visible_scans(application, user) > 0)
    for table in ("reward_decisions", "character_ownerships", "my_scans"):
        assert rows.query(f"SELECT task_id::text FROM {table} WHERE user_id = '{user}'") == [(tasks[0],)]
    assert {task for _, task in stored_events(rows)} == set(tasks)
    assert application.metric(EVENTS, "batch_rejected_total") == 0
    assert rows.query("SELECT has_table_privilege('debezium', 'erasures', 'SELECT')") == [(False,)]
    assert rows.query("SELECT tablename FROM pg_publication_tables") == [("outbox",)]


@pytest.mark.parametrize("part", [CONNECT, KAFKA, "postgres", EVENTS, OUTBOX])
def test_events_apply_exactly_once_when_component_is_killed(
    application: Application, rows: RewardRows, part: str
) -> None:
    half = SCANS // 2
    tasks = submit(application.scans, rows, half, per_second=8)
    application.kill(part)
    tasks += submit(application.scans, rows, SCANS - half, per_second=8, first=half)
    assert_all_granted_once(application.scans, rows, tasks, 180)
    assert_every_event_once(rows, tasks, lambda: topic_events(application, rows))


def test_debezium_recovers_from_lost_replication_slot(application: Application, rows: RewardRows) -> None:
    def is_lost() -> bool:
        application.query("CREATE TABLE filler AS SELECT repeat(md5(n::text), 30) FROM generate_series(1, 30000) n")
        application.query("DROP TABLE filler")
        application.query("CHECKPOINT")
        return application.query("SELECT wal_status FROM pg_replication_slots") == [("lost",)]

    wait_for("Debezium", lambda: application.is_ready(OUTBOX), 120)
    before = application.metric(OUTBOX, LOST)
    application.query("ALTER SYSTEM SET max_slot_wal_keep_size = '16MB'")
    application.query("SELECT pg_reload_conf()")
    with application.without(CONNECT):
        missed = submit(application.scans, rows, 1)
        wait_for("its event", lambda: stored_events(rows))
        wait_for("the log to be deleted", is_lost, 120)
        application.query("ALTER SYSTEM RESET max_slot_wal_keep_size")
        application.query("SELECT pg_reload_conf()")
    assert_all_granted_once(application.scans, rows, missed, 240)
    assert application.metric(OUTBOX, LOST) > before


def test_events_apply_exactly_once_across_repeated_failovers(application: Application, rows: RewardRows) -> None:
    """Each former primary dies silently, with events that Debezium has not read."""
    earlier = RewardRows(rows.query, f"earlier-{rows.prefix}")
    assert_all_granted_once(application.scans, earlier, submit(application.scans, earlier, 1), 120)
    wait_until_delivered(application, earlier)
    once = topic_events(application, earlier)
    tasks: list[str] = []
    with ExitStack() as stack:
        for changes in SUCCESSORS.values():
            before = application.metric(OUTBOX, LOST)
            with application.unreachable(PORT, CONNECT, silently=True):
                stack.enter_context(severed(application, CONNECT))
                unread = submit(application.scans, rows, 3, first=len(tasks))
                tasks += unread
                wait_for("their events", lambda last=unread: set(last) <= {task for _, task in stored_events(rows)})
                assert not set(unread) & {task for _, task in topic_events(application, rows)}
                with application.unreachable(PORT, OUTBOX):
                    promote(application)
                    for change in changes:
                        application.query(change)
            tasks += submit(application.scans, rows, 3, first=len(tasks))
            assert_all_granted_once(application.scans, rows, tasks, 120)
            # Debezium starts over twice if a slowly stopping task writes its offset after the offset was deleted.
            assert application.metric(OUTBOX, LOST) > before
    assert_every_event_once(rows, tasks, lambda: topic_events(application, rows))
    assert application.metric(OUTBOX, "outbox_replay_pending") == 0
    assert topic_events(application, earlier) == once, "events that Kafka had confirmed were sent again"


def test_debezium_skips_nothing_with_offset_from_other_server(application: Application, rows: RewardRows) -> None:
    """This happens after moving back from CloudNativePG: the single server still has its slot, and a shorter WAL."""
    connector = f"{application.url(CONNECT, 8083)}/connectors/outbox"
    ahead = {"offsets": [{"partition": {"server": "eco2"}, "offset": {"lsn": 2**40, "txId": 1, "ts_usec": 1}}]}
    with application.without(OUTBOX):
        httpx.put(f"{connector}/stop", timeout=30).raise_for_status()
        wait_for("the offset", lambda: httpx.patch(f"{connector}/offsets", json=ahead, timeout=30).raise_for_status())
        tasks = submit(application.scans, rows, 3)
    assert_all_granted_once(application.scans, rows, tasks, 120)
    assert application.metric(OUTBOX, LOST) > 0


def wait_until_delivered(application: Application, rows: RewardRows) -> None:
    """Keeps submitting other scans, because Debezium confirms only once a minute, and only up to an event."""
    others = RewardRows(rows.query, f"other-{rows.prefix}")
    last = f"SELECT max(position) FROM events WHERE subject LIKE '{rows.prefix}-%'"

    def is_delivered() -> bool:
        submit(application.scans, others, 1)
        return rows.query(f"SELECT delivered >= ({last}) FROM outbox_progress") == [(True,)]

    wait_for("Debezium to confirm them", is_delivered, 180, every_seconds=5)
