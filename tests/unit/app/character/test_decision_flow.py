"""Tests how ``Decisions`` acts on the database's answers. tests/containers/test_decisions.py tests its SQL."""

from datetime import UTC, datetime, timedelta
from unittest.mock import MagicMock, create_autospec

import pytest
from sqlalchemy.exc import InternalError, ProgrammingError

from app.character import decisions as module
from app.character.decisions import AnotherUsersTask, Decision, Decisions
from app.domain.rewards import Character, Reward, RewardStatus
from app.events import RewardGranted, ScanCompleted
from app.events.store import EventRecordingQuery
from tests.common.app.character import TASK, request, row

EARLIER = datetime(2026, 1, 1, tzinfo=UTC)
TEXTS = {"code": "char-paper", "name": "페이피", "type": "종이 캐릭터", "dialog": "안녕!"}
GRANT = {
    "user_id": "u1",
    "status": "granted",
    "catalogue_version": 7,
    "decided_at": EARLIER,
    **{f"character_{name}": text for name, text in TEXTS.items()},
}
NO_REWARD = GRANT | {"status": "none"} | {f"character_{name}": None for name in TEXTS}
READ_ONLY = InternalError("INSERT", None, Exception("read-only transaction"))


class FakeDatabase:
    """Answers the inserts and the reads of ``Decisions`` with the rows that a test provides."""

    def __init__(self) -> None:
        self.engine = MagicMock()
        self.connection = self.engine.connect().__enter__()
        self.query = create_autospec(EventRecordingQuery, instance=True)
        self.set_erasure(None)

    def answer(self, *, inserts: list, reads: list) -> None:
        self.query.commit.side_effect = inserts
        self.connection.execute().mappings().first.side_effect = reads

    def set_erasure(self, erased_at: datetime | None) -> None:
        self.connection.scalar.return_value = erased_at


@pytest.fixture
def database():
    return FakeDatabase()


@pytest.fixture
def decisions(database, monkeypatch):
    monkeypatch.setattr(module, "EventRecordingQuery", lambda *_: database.query)
    return Decisions(database.engine)


@pytest.fixture
def decide(decisions, catalogue):
    catalogue.apply(row(version=99))
    return lambda **fields: decisions.decide(request(**fields), catalogue.snapshot)


def test_new_grant_is_stored_with_its_scan_first(database, decide):
    database.answer(inserts=[GRANT], reads=[GRANT])
    decision = decide(completed_at=EARLIER)
    reward = Reward(status=RewardStatus.GRANTED, character=Character(**TEXTS), catalogue_version=7, decided_at=EARLIER)
    assert decision == Decision(reward=reward, is_repeated=False)

    (scan, grant), values = database.query.commit.call_args.args
    assert values == {"task_id": TASK, "user_id": "u1", "catalogue_version": 99, "decided_at": grant.time, **TEXTS}
    assert (type(scan), scan.user_id, scan.task_id, scan.completed_at) == (ScanCompleted, "u1", TASK, EARLIER)
    assert (type(grant), grant.user_id, grant.task_id) == (RewardGranted, "u1", TASK)
    assert grant.character == reward.character


def test_ineligible_scan_stores_no_character_and_no_grant(database, decide):
    database.answer(inserts=[NO_REWARD], reads=[])
    reward = decide(insufficient=True).reward
    assert (reward.status, reward.character) == (RewardStatus.NONE, None)
    [scan], values = database.query.commit.call_args.args
    assert (scan.has_rules, scan.insufficient, values["code"]) == (True, True, None)


@pytest.mark.parametrize("insert", [None, READ_ONLY], ids=["conflict", "read-only"])
def test_repeated_task_gets_its_stored_decision(database, decide, insert):
    database.answer(inserts=[insert], reads=[GRANT])
    decision = decide()
    assert (decision.reward.status, decision.is_repeated) == (RewardStatus.GRANTED, True)
    [condition] = database.connection.execute.call_args.args[0].compile().params.items()
    assert condition == ("task_id_1", TASK)


@pytest.mark.parametrize("insert", [None, READ_ONLY], ids=["conflict", "read-only"])
def test_decision_of_another_user_is_not_returned(database, decide, insert):
    database.answer(inserts=[insert], reads=[GRANT])
    with pytest.raises(AnotherUsersTask):
        decide(user_id="u2")


def test_read_only_database_makes_no_decision(database, decide):
    database.answer(inserts=[READ_ONLY], reads=[None])
    with pytest.raises(InternalError):
        decide()


def test_loser_of_concurrent_grants_decides_again(database, decide):
    database.answer(inserts=[None, GRANT | {"status": "owned"}], reads=[None])
    decision = decide()
    assert (decision.reward.status, decision.is_repeated) == (RewardStatus.OWNED, False)


@pytest.mark.parametrize(("days", "warns"), [(None, False), (-1, False), (1, True)])
def test_grant_that_an_erasure_has_dropped_is_withdrawn(database, decide, caplog, days, warns):
    database.answer(inserts=[GRANT], reads=[None])
    database.set_erasure(days and datetime.now(UTC) + timedelta(days=days))
    reward = decide().reward
    assert (reward.status, reward.character) == (RewardStatus.NONE, None)
    assert ("dated in the future" in caplog.text) == warns


def test_scan_without_a_time_is_no_newer_than_the_users_erasure(database, decisions):
    def record(**fields):
        decisions.record_scan(request(**fields))
        [scan], _ = database.query.commit.call_args.args
        return scan.completed_at

    started = datetime.now(UTC)
    assert record() >= started
    database.set_erasure(EARLIER)
    assert (record(), record(completed_at=started)) == (EARLIER, started)


@pytest.mark.parametrize(("read_only", "can_write"), [("off", True), ("on", False)])
def test_connection_to_a_standby_is_discarded(database, decisions, read_only, can_write):
    database.connection.exec_driver_sql().scalar.return_value = read_only
    assert decisions.can_write() is can_write
    assert database.connection.invalidate.called is not can_write


def test_database_without_the_tables_is_not_writable(database, decisions):
    database.connection.execute.side_effect = ProgrammingError("SELECT", None, Exception("no such table"))
    with pytest.raises(ProgrammingError):
        decisions.can_write()
