"""Tests the service over a real gRPC channel, with fake decisions instead of a database."""

import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from datetime import UTC, datetime
from typing import Any
from unittest.mock import Mock

import grpc
import pytest
from grpc_health.v1 import health, health_pb2, health_pb2_grpc
from prometheus_client import REGISTRY
from psycopg.errors import CheckViolation
from sqlalchemy.exc import IntegrityError, InternalError, OperationalError, TimeoutError

from app.character import character_pb2, character_pb2_grpc
from app.character.catalogue.snapshot import Catalogue, Snapshot
from app.character.client import SERVICE, CharacterClient, CharacterRefused, CharacterUnavailable, read_reward
from app.character.decisions import AnotherUsersTask, Decision
from app.character.service import CharacterService
from app.domain.rewards import Character, Classification, Reward, RewardRequest, RewardStatus
from app.events.my import CategoryScans, OwnedCharacter, User
from app.rules import RECYCLABLE
from tests.common.app.character import TASK

PAPER = Character(code="char-paper", name="페이피", type="종이 캐릭터", dialog="안녕!")
LOST = Exception("the driver's words")
NOW = datetime(2026, 1, 2, 3, 4, 5, 678901, tzinfo=UTC)


NOBODY = User(scans=[], characters=[], last_visit=None)
USERS = {
    "u1": User(
        scans=[
            CategoryScans(major_category=RECYCLABLE, middle_category="종이", count=7),
            CategoryScans(major_category="대형폐기물", middle_category=None, count=1),
        ],
        characters=[OwnedCharacter(character=PAPER, granted_at=NOW)],
        last_visit=NOW,
    )
}


@dataclass
class FakeDecisions:
    """Answers each request with ``answer``, or raises it if it is an exception."""

    answer: Reward | Exception = field(
        default_factory=lambda: Reward(
            status=RewardStatus.GRANTED, character=PAPER, catalogue_version=13, decided_at=NOW
        )
    )
    questions: list[RewardRequest] = field(default_factory=list)
    recorded: list[RewardRequest] = field(default_factory=list)
    erased: list[tuple[str, datetime | None]] = field(default_factory=list)

    def decide(self, question: RewardRequest, catalogue: Snapshot) -> Decision:
        self.questions.append(question)
        if isinstance(self.answer, Exception):
            raise self.answer
        return Decision(reward=self.answer, is_repeated=False)

    def record_scan(self, scan: RewardRequest) -> None:
        self.recorded.append(scan)
        if isinstance(self.answer, Exception):
            raise self.answer

    def erase_user(self, user_id: str, last_completed_at: datetime | None) -> None:
        self.erased.append((user_id, last_completed_at))

    def user(self, user_id: str) -> User:
        return USERS.get(user_id, NOBODY)


@dataclass
class Service:
    """A running service. ``ask`` requests a reward from it."""

    decisions: FakeDecisions
    health_servicer: health.HealthServicer
    client: CharacterClient
    port: int = 1

    def ask(self, **values: Any) -> Reward:
        defaults: dict[str, Any] = {
            "task_id": TASK,
            "user_id": "u1",
            "classification": Classification(major_category=RECYCLABLE, middle_category="종이"),
            "has_rules": True,
            "insufficient": False,
        }
        # Skip validation, so that the service has to detect invalid values.
        return self.client.grant_reward(RewardRequest.model_construct(**{**defaults, **values}))


Serve = Callable[[Catalogue], Service]


@pytest.fixture
def serve() -> Iterator[Serve]:
    servers: list[grpc.Server] = []
    clients: list[CharacterClient] = []

    def start(catalogue: Catalogue) -> Service:
        decisions = FakeDecisions()
        health_servicer = health.HealthServicer()
        server = grpc.server(ThreadPoolExecutor(2))
        character_pb2_grpc.add_CharacterServiceServicer_to_server(
            CharacterService(catalogue, decisions, decisions.user), server
        )
        health_pb2_grpc.add_HealthServicer_to_server(health_servicer, server)
        port = server.add_insecure_port("127.0.0.1:0")
        server.start()
        client = CharacterClient("127.0.0.1", port, timeout_seconds=60)
        servers.append(server)
        clients.append(client)
        return Service(decisions, health_servicer, client, port)

    yield start
    for client in clients:
        client.close()
    for server in servers:
        server.stop(None)


@pytest.fixture
def service(serve: Serve, catalogue: Catalogue) -> Service:
    return serve(catalogue)


@pytest.mark.parametrize(
    "reward",
    [
        Reward(status=RewardStatus.GRANTED, character=PAPER, catalogue_version=13, decided_at=NOW),
        Reward(status=RewardStatus.OWNED, character=PAPER, catalogue_version=14, decided_at=NOW),
        Reward(status=RewardStatus.NONE, character=None, catalogue_version=15, decided_at=NOW),
    ],
    ids=lambda reward: reward.status.value,
)
def test_decision_round_trips_over_grpc(service: Service, reward: Reward) -> None:
    service.decisions.answer = reward
    assert service.ask() == reward


def test_request_round_trips_over_grpc(service: Service) -> None:
    seen = Classification(major_category="대형폐기물", middle_category=None, minor_category="의자")
    expected = RewardRequest(
        task_id=TASK, user_id="u1", classification=seen, has_rules=False, insufficient=True, completed_at=NOW
    )
    service.client.grant_reward(expected)
    service.client.record_scan(expected)
    assert service.decisions.questions == service.decisions.recorded == [expected]


def test_get_user_returns_full_history(service: Service) -> None:
    user = get_user(service, "u1")
    assert [(category.major_category, category.middle_category, category.count) for category in user.scans] == [
        (RECYCLABLE, "종이", 7),
        ("대형폐기물", "", 1),
    ]
    assert not user.scans[1].HasField("middle_category")
    [owned] = user.characters
    assert (owned.character.name, owned.granted_at.ToDatetime(UTC)) == ("페이피", NOW)
    assert user.last_visit.ToDatetime(UTC) == NOW


def test_get_user_is_empty_for_unknown_user(service: Service) -> None:
    assert get_user(service, "u2") == character_pb2.GetUserResponse()
    with pytest.raises(grpc.RpcError, match="malformed"):
        get_user(service, "u 2")


def get_user(service: Service, user_id: str) -> character_pb2.GetUserResponse:
    with grpc.insecure_channel(f"127.0.0.1:{service.port}") as channel:
        stub = character_pb2_grpc.CharacterServiceStub(channel)
        return stub.GetUser(character_pb2.GetUserRequest(user_id=user_id), timeout=60)


def test_erase_user_erases_only_a_valid_user(service: Service) -> None:
    with grpc.insecure_channel(f"127.0.0.1:{service.port}") as channel:
        erase = character_pb2_grpc.CharacterServiceStub(channel).EraseUser
        erase(character_pb2.EraseUserRequest(user_id="u1"), timeout=30)
        with pytest.raises(grpc.RpcError, match="INVALID_ARGUMENT"):
            erase(character_pb2.EraseUserRequest(), timeout=30)
        erase(character_pb2.EraseUserRequest(user_id="u2", last_completed_at=NOW), timeout=30)
        with pytest.raises(grpc.RpcError, match="last_completed_at is malformed"):
            erase(character_pb2.EraseUserRequest(user_id="u3", last_completed_at={"seconds": 2**60}), timeout=30)
    assert service.decisions.erased == [("u1", None), ("u2", NOW)]


def test_expired_call_does_not_reach_the_database(catalogue: Catalogue) -> None:
    decisions = FakeDecisions()
    context = Mock(is_active=lambda: False, invocation_metadata=tuple, abort=Mock(side_effect=grpc.RpcError))
    request = character_pb2.GrantRewardRequest(task_id=TASK, user_id="u1")
    with pytest.raises(grpc.RpcError):
        CharacterService(catalogue, decisions, decisions.user).GrantReward(request, context)
    assert context.abort.call_args.args[0] is grpc.StatusCode.DEADLINE_EXCEEDED
    assert not decisions.questions


@pytest.mark.parametrize(
    ("metric", "labels"),
    [
        ("character_calls_total", {"method": "GrantReward", "code": "OK"}),
        ("character_calls_total", {"method": "GrantReward", "code": "INVALID_ARGUMENT"}),
        ("character_decisions_total", {"status": "granted", "repeated": "false"}),
    ],
)
def test_calls_and_decisions_are_counted(service: Service, metric: str, labels: dict[str, str]) -> None:
    before = REGISTRY.get_sample_value(metric, labels) or 0
    service.ask()
    with pytest.raises(CharacterRefused):
        service.ask(user_id="")
    assert REGISTRY.get_sample_value(metric, labels) == before + 1


def test_database_outage_is_logged_without_user_data(service: Service, caplog: pytest.LogCaptureFixture) -> None:
    service.decisions.answer = OperationalError("INSERT", {"user_id": "minji"}, LOST)
    with pytest.raises(CharacterUnavailable):
        service.ask()
    assert str(LOST) in caplog.text
    assert "minji" not in caplog.text


def test_rejected_row_is_logged_without_user_data(service: Service, caplog: pytest.LogCaptureFixture) -> None:
    violation = CheckViolation("Failing row contains (minji)")
    service.decisions.answer = IntegrityError("INSERT", {"user_id": "minji"}, violation)
    with pytest.raises(CharacterUnavailable):
        service.ask()
    assert "CheckViolation" in caplog.text
    assert "minji" not in caplog.text


def test_request_may_omit_completion_time(service: Service) -> None:
    service.ask()
    assert service.decisions.questions[0].completed_at is None


@pytest.mark.parametrize(
    "wrong",
    [
        {"task_id": ""},
        {"task_id": "7"},
        {"task_id": TASK.upper()},
        {"task_id": f"{{{TASK}}}"},
        {"user_id": ""},
        {"user_id": "u" * 256},
        {"user_id": "u 1"},
        {"user_id": "u1\n"},
        {"classification": Classification.model_construct(major_category="종" * 101)},
        {"classification": Classification.model_construct(major_category=RECYCLABLE, middle_category="종" * 101)},
        {"classification": Classification.model_construct(major_category=RECYCLABLE, minor_category="종" * 101)},
    ],
    ids=lambda wrong: next(iter(wrong)),
)
def test_malformed_request_is_rejected_before_decision(service: Service, wrong: dict[str, Any]) -> None:
    with pytest.raises(CharacterRefused, match="malformed"):
        service.ask(**wrong)
    assert not service.decisions.questions


def test_another_users_task_is_refused(service: Service) -> None:
    service.decisions.answer = AnotherUsersTask()
    with pytest.raises(CharacterRefused, match="another user"):
        service.ask()


@pytest.mark.parametrize(
    "failure",
    [
        OperationalError("INSERT", {}, LOST),
        InternalError("INSERT", {}, LOST),
        TimeoutError("no free connection"),
    ],
    ids=["away", "read-only", "busy"],
)
def test_database_error_returns_unavailable(service: Service, failure: Exception) -> None:
    service.decisions.answer = failure
    with pytest.raises(CharacterUnavailable, match="UNAVAILABLE"):
        service.ask()


@pytest.mark.parametrize("fault", [IntegrityError("INSERT", {}, LOST), AssertionError("internal error")])
def test_internal_error_is_retryable(service: Service, fault: Exception) -> None:
    service.decisions.answer = fault
    with pytest.raises(CharacterUnavailable, match=r"INTERNAL|UNKNOWN"):
        service.ask()


def test_missing_catalogue_returns_unavailable(serve: Serve) -> None:
    service = serve(Catalogue())
    with pytest.raises(CharacterUnavailable, match="not loaded"):
        service.ask()
    assert not service.decisions.questions, "a reward was decided without a catalogue"


def test_client_retries_unavailable_service(service: Service) -> None:
    service.decisions.answer = OperationalError("INSERT", {}, LOST)
    with pytest.raises(CharacterUnavailable):
        service.ask()
    assert len(service.decisions.questions) == 3


def test_client_retries_call_that_the_server_cancels(
    serve: Serve, catalogue: Catalogue, monkeypatch: pytest.MonkeyPatch
) -> None:
    attempts = iter([lambda compose_service, _request, context: context.cancel(), CharacterService.GrantReward])
    monkeypatch.setattr(CharacterService, "GrantReward", lambda *arguments: next(attempts)(*arguments))
    assert serve(catalogue).ask().status is RewardStatus.GRANTED


def test_connection_refusal_fails_fast_as_unavailable() -> None:
    client = CharacterClient("127.0.0.1", 1, timeout_seconds=2)
    with pytest.raises(CharacterUnavailable):
        Service(FakeDecisions(), health.HealthServicer(), client).ask()
    assert not client.is_serving()
    client.close()


def ask_until_timeout(service: Service, monkeypatch: pytest.MonkeyPatch) -> None:
    has_timed_out = threading.Event()
    monkeypatch.setattr(service.client, "_timeout_seconds", 0.05)
    monkeypatch.setattr(service.decisions, "decide", lambda *_: has_timed_out.wait(60))
    with pytest.raises(CharacterUnavailable, match="DEADLINE_EXCEEDED"):
        service.ask()
    has_timed_out.set()


def test_timeout_keeps_working_connection(service: Service, monkeypatch: pytest.MonkeyPatch) -> None:
    """A new connection would need DNS, which may have lost a pod on the same failed node."""
    service.ask()
    connection = service.client._connection
    connection.begun -= 3600
    ask_until_timeout(service, monkeypatch)
    assert service.client._connection is connection


def test_timeout_replaces_a_connection_that_has_never_worked(service: Service, monkeypatch: pytest.MonkeyPatch) -> None:
    connection = service.client._connection
    connection.begun -= 3600
    ask_until_timeout(service, monkeypatch)
    assert service.client._connection is not connection


def test_old_failing_connection_is_replaced(monkeypatch: pytest.MonkeyPatch) -> None:
    """gRPC re-resolves addresses less and less often. After a long outage, it would keep calling deleted pods."""
    begun: list[str] = []
    connect = grpc.insecure_channel
    now = [1000.0]
    monkeypatch.setattr(grpc, "insecure_channel", lambda target, **options: begun.append(target) or connect(target))
    monkeypatch.setattr(time, "monotonic", lambda: now[0])
    client = CharacterClient("127.0.0.1", 1, timeout_seconds=2)
    assert not client.is_serving()
    assert not client.is_serving()
    assert len(begun) == 1, "the connection was replaced too early"
    for renewals in (1, 2, 3):
        now[0] += 6
        assert not client.is_serving()
        assert len(begun) == 1 + renewals
    client.close()


def test_channel_is_closed_only_after_its_calls_have_timed_out(monkeypatch: pytest.MonkeyPatch) -> None:
    channels: list[Mock] = []
    connect = grpc.insecure_channel
    now = [1000.0]

    def open_channel(target: str, **_: object) -> Mock:
        channels.append(Mock(wraps=connect(target)))
        return channels[-1]

    monkeypatch.setattr(grpc, "insecure_channel", open_channel)
    monkeypatch.setattr(time, "monotonic", lambda: now[0])
    client = CharacterClient("127.0.0.1", 1, timeout_seconds=10)
    for seconds, closed in ((9, [False]), (2, [False, False]), (11, [True, False, False])):
        now[0] += seconds
        assert not client.is_serving()
        assert [channel.close.called for channel in channels] == closed
    client.close()
    assert all(channel.close.called for channel in channels)


def test_rejected_request_keeps_connection(service: Service, monkeypatch: pytest.MonkeyPatch) -> None:
    service.ask()
    monkeypatch.setattr(grpc, "insecure_channel", None)
    now = time.monotonic() + 60
    monkeypatch.setattr(time, "monotonic", lambda: now)
    with pytest.raises(CharacterRefused):
        service.ask(user_id="not a name")


def test_client_reports_health_status(service: Service) -> None:
    statuses = health_pb2.HealthCheckResponse
    assert not service.client.is_serving(), "the service counts as healthy before it has reported a status"
    service.health_servicer.set(SERVICE, statuses.SERVING)
    assert service.client.is_serving()
    service.health_servicer.set(SERVICE, statuses.NOT_SERVING)
    assert not service.client.is_serving()


def test_unknown_reward_status_raises() -> None:
    unknown = character_pb2.GrantRewardResponse()
    assert unknown.status == character_pb2.REWARD_STATUS_UNSPECIFIED
    with pytest.raises(CharacterUnavailable):
        read_reward(unknown)
