"""Tests the reward step: the order in which it requests, publishes and shows a reward, and its message's outcome."""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from types import SimpleNamespace
from typing import Any

import pytest
from celery import exceptions
from redis.exceptions import ConnectionError

from app import clients
from app.character.client import CharacterRefused, CharacterUnavailable
from app.character.reward_step import RewardStep
from app.domain.rewards import Character, Reward, RewardRequest, RewardStatus
from app.events import RewardGranted
from app.messaging.failures import PermanentFailure, TemporaryFailure
from app.state.record import Status, Step, read_record

TASK = "3f2b8f9e-8f0a-4a53-9f4e-0d6b6c1a2b3c"
CAN = {"major_category": "재활용폐기물", "middle_category": "금속류", "minor_category": "알루미늄캔"}
REQUEST = dict(task_id=TASK, user_id="u1", classification=CAN, has_rules=True, insufficient=False)
CANNY = Character(code="char-can", name="캐니", type="금속류", dialog="찌그러뜨려 줘요")
NOW = datetime(2026, 1, 1, tzinfo=UTC)
SHOWN = {"code": "char-can", "name": "캐니", "type": "금속류", "dialog": "찌그러뜨려 줘요"}


def reward(status: RewardStatus) -> Reward:
    character = None if status is RewardStatus.NONE else CANNY
    return Reward(status=status, character=character, catalogue_version=1, decided_at=NOW)


@dataclass
class FakeDependencies:
    """A fake for Character, the broker and Redis. Each can be set to fail, and ``calls`` records the calls in order."""

    answer: Reward | Exception = field(default_factory=lambda: reward(RewardStatus.GRANTED))
    publishing: Exception | None = None
    showing: Exception | None = None
    languages: dict[str, str] = field(default_factory=dict)
    changes_record: bool = True
    calls: list[tuple[str, Any]] = field(default_factory=list)

    def grant_reward(self, request: RewardRequest) -> Reward:
        self.calls.append(("ask", (request.task_id, request.user_id, request.classification.middle_category)))
        if isinstance(self.answer, Exception):
            raise self.answer
        return self.answer

    def record_scan(self, request: RewardRequest) -> None:
        self.calls.append(("record", request.task_id))
        if isinstance(self.answer, Exception):
            raise self.answer

    def publish(self, event: RewardGranted) -> None:
        self.calls.append(("publish", event))
        if self.publishing:
            raise self.publishing

    def get_scan_language(self, task_id: str) -> str:
        return self.languages.get(task_id, "ko")

    def store_reward(self, task_id: str, reward: Mapping[str, Any]) -> bool:
        self.calls.append(("show", (task_id, dict(reward))))
        if self.showing:
            raise self.showing
        return self.changes_record

    @property
    def called(self) -> list[str]:
        return [who for who, _ in self.calls]

    @property
    def step(self) -> RewardStep:
        return RewardStep(characters=self, publish=self.publish, rewards=self)


def run(fakes: FakeDependencies, argument: Any = REQUEST) -> Any:
    return fakes.step.run(argument)


def test_granted_reward_is_published_before_it_is_shown() -> None:
    fakes = FakeDependencies()
    assert run(fakes) is True
    event = RewardGranted(task_id=TASK, user_id="u1", character=CANNY, granted_at=NOW)
    assert fakes.calls == [
        ("ask", (TASK, "u1", "금속류")),
        ("publish", event),
        ("show", (TASK, {"status": "granted", "character": SHOWN})),
    ]


@pytest.mark.parametrize(
    ("status", "shown"),
    [
        (RewardStatus.OWNED, {"status": "owned", "character": SHOWN}),
        (RewardStatus.NONE, {"status": "none"}),
    ],
)
def test_ungranted_reward_is_shown_without_event(status: RewardStatus, shown: dict[str, Any]) -> None:
    fakes = FakeDependencies(answer=reward(status))
    assert run(fakes) is True
    assert fakes.calls[1:] == [("show", (TASK, shown))]


@pytest.mark.parametrize("fields", [{"has_rules": False}, {"insufficient": True}])
def test_ineligible_result_is_shown_before_character_call(fields: dict[str, bool]) -> None:
    fakes = FakeDependencies(answer=CharacterUnavailable("away"))
    with pytest.raises(TemporaryFailure):
        run(fakes, REQUEST | fields)
    assert fakes.calls == [("show", (TASK, {"status": "none"})), ("ask", (TASK, "u1", "금속류"))]
    fakes = FakeDependencies(answer=reward(RewardStatus.NONE))
    assert run(fakes, REQUEST | fields) is True
    assert fakes.called == ["show", "ask"]


def test_reward_is_shown_in_the_scans_language_but_published_untranslated() -> None:
    character = Character(code="char-paper", name="페이피", type="종이 캐릭터", dialog="운영자의 대사")
    fakes = FakeDependencies(answer=replace(reward(RewardStatus.GRANTED), character=character), languages={TASK: "en"})
    run(fakes)
    shown = {"code": "char-paper", "name": "Papy", "type": "Paper character", "dialog": "운영자의 대사"}
    assert dict(fakes.calls)["show"] == (TASK, {"status": "granted", "character": shown})
    assert dict(fakes.calls)["publish"].character == character


@pytest.mark.parametrize("has_rules", [True, False])
def test_repeated_reward_reports_no_change(has_rules: bool) -> None:
    fakes = FakeDependencies(answer=reward(RewardStatus.NONE), changes_record=False)
    assert run(fakes, REQUEST | {"has_rules": has_rules}) is False


@pytest.mark.parametrize(("bus", "called"), [("rabbitmq", ["ask", "publish", "show"]), ("kafka", ["record"])])
def test_event_bus_determines_who_decides_the_reward(
    environment: Mapping[str, str], monkeypatch: pytest.MonkeyPatch, bus: str, called: list[str]
) -> None:
    monkeypatch.setenv("EVENT_BUS", bus)
    monkeypatch.setenv("CHARACTER_HOST", "127.0.0.1")
    monkeypatch.setattr(clients, "app", SimpleNamespace(settings=None))
    fakes = FakeDependencies()
    replace(clients.rewards.__wrapped__(), characters=fakes, publish=fakes.publish, rewards=fakes).run(REQUEST)
    assert fakes.called == called


def test_kafka_mode_only_records_scan() -> None:
    fakes = FakeDependencies()
    assert replace(fakes.step, only_records=True).run(REQUEST) is False
    assert fakes.calls == [("record", TASK)]
    away = FakeDependencies(answer=CharacterUnavailable("away"))
    with pytest.raises(TemporaryFailure):
        replace(away.step, only_records=True).run(REQUEST)


@pytest.mark.parametrize(
    "fakes",
    [
        FakeDependencies(answer=CharacterUnavailable("away")),
        FakeDependencies(answer=ValueError("a fault of ours")),
        FakeDependencies(showing=ConnectionError()),
    ],
)
def test_transient_failure_is_temporary(fakes: FakeDependencies) -> None:
    with pytest.raises(TemporaryFailure):
        run(fakes)


def test_shutdown_during_publish_requeues_message() -> None:
    fakes = FakeDependencies(publishing=exceptions.Reject("goes down", requeue=True))
    with pytest.raises(exceptions.Reject):
        run(fakes)
    assert fakes.called == ["ask", "publish"], "an unpublished reward must not be shown"


def test_character_rejection_is_not_retried() -> None:
    with pytest.raises(PermanentFailure):
        run(FakeDependencies(answer=CharacterRefused("INVALID_ARGUMENT")))


BAD_REQUESTS: dict[str, Any] = {
    "the scan's id alone": TASK,
    "nothing": None,
    "another form": {"task": 1},
    "no UUID": REQUEST | {"task_id": "1"},
    "a UUID in capitals": REQUEST | {"task_id": TASK.upper()},
    "a megabyte": REQUEST | {"user_id": "x" * 1024 * 1024},
    "a user that is a number": REQUEST | {"user_id": 1},
    "a truth that is a word": REQUEST | {"has_rules": "yes"},
    "no categories": REQUEST | {"classification": {}},
    "a category that is a list": REQUEST | {"classification": CAN | {"major_category": ["a"]}},
}


@pytest.mark.parametrize("fault", BAD_REQUESTS)
def test_invalid_reward_request_is_dead_lettered(fault: str) -> None:
    fakes = FakeDependencies()
    with pytest.raises(PermanentFailure) as failure:
        run(fakes, BAD_REQUESTS[fault])
    assert fakes.calls == []
    assert len(str(failure.value)) < 300, "the error message was not truncated"


def test_invalid_request_is_reported_without_its_values() -> None:
    with pytest.raises(PermanentFailure, match="user_id") as failure:
        run(FakeDependencies(), REQUEST | {"user_id": "minji kim"})
    assert "minji" not in str(failure.value)


def record(**fields: str) -> Any:
    hash_ = {"id": TASK, "version": "9", "status": "completed", "step": "complete", "progress": "100", **fields}
    return read_record({name.encode(): value.encode() for name, value in hash_.items()})


def test_status_shows_the_reward_within_the_result() -> None:
    found = record(result='{"answer": "캔"}', reward='{"status": "pending"}')
    assert found.result == {"answer": "캔", "reward": {"status": "pending"}}
    assert (found.status, found.step) == (Status.COMPLETED, Step.COMPLETE)


def test_legacy_record_without_reward_is_readable() -> None:
    assert record(result='{"answer": "캔", "reward": null}').result == {"answer": "캔", "reward": None}
    assert record().result is None
    assert record(reward='{"status": "none"}').result is None
