"""A thread-safe client of the Character service."""

import json
import threading
import time
from collections.abc import Callable
from datetime import UTC
from typing import Any

import grpc
from grpc_health.v1 import health_pb2, health_pb2_grpc
from opentelemetry.trace import SpanKind

from app.character import character_pb2, character_pb2_grpc
from app.domain.rewards import Character, Reward, RewardRequest, RewardStatus
from app.tracing import names
from app.tracing.spans import start_span
from app.tracing.traceparent import KEY

SERVICE = character_pb2.DESCRIPTOR.services_by_name["CharacterService"].full_name
"""Under this name, the health service reports whether decisions can be made and stored."""

GRANT_REWARD, RECORD_SCAN, GET_USER, ERASE_USER = (
    f"{SERVICE}/{method}" for method in ("GrantReward", "RecordScan", "GetUser", "EraseUser")
)
"""The span names, on both the client and the server."""

_SERVICE_CONFIG = {
    "loadBalancingConfig": [{"round_robin": {}}],
    "methodConfig": [
        {
            "name": [{"service": SERVICE}],
            # If one pod is shutting down, another takes the call. The caller handles longer outages.
            "retryPolicy": {
                "maxAttempts": 3,
                "initialBackoff": "0.1s",
                "maxBackoff": "0.4s",
                "backoffMultiplier": 2,
                # A stopping server cancels the calls that it has received but not started.
                "retryableStatusCodes": ["UNAVAILABLE", "CANCELLED"],
            },
        }
    ],
}

OPTIONS = (
    ("grpc.service_config", json.dumps(_SERVICE_CONFIG)),
    ("grpc.service_config_disable_resolution", 1),
    ("grpc.enable_http_proxy", 0),
    # A pod on a dead node does not close its connections. Without pings, every call to it would time out.
    ("grpc.keepalive_time_ms", 10_000),
    ("grpc.keepalive_timeout_ms", 3_000),
    ("grpc.keepalive_permit_without_calls", 1),
    ("grpc.http2.max_pings_without_data", 0),
    # New pods have new addresses. By default, gRPC resolves them at most every 30 s.
    ("grpc.dns_min_time_between_resolutions_ms", 1_000),
    ("grpc.initial_reconnect_backoff_ms", 200),
    ("grpc.min_reconnect_backoff_ms", 1_000),
    ("grpc.max_reconnect_backoff_ms", 2_000),
)

UNREACHED = (grpc.StatusCode.UNAVAILABLE, grpc.StatusCode.DEADLINE_EXCEEDED)

FAILING_SECONDS = 5.0
"""A failing channel is replaced once it is this old. During a long outage gRPC resolves names ever less often, and
keeps the addresses of dead pods. A new channel resolves at once."""


def needs_new_channel(code: grpc.StatusCode, *, has_answered: bool) -> bool:
    """Whether a call that failed with ``code`` is a reason to replace its channel.

    A timeout on a channel that has worked is not. The channel drops a dead pod by itself and knows the others, whereas
    a new one needs DNS, which may have lost a pod with the same node.
    """
    return code is grpc.StatusCode.UNAVAILABLE if has_answered else code in UNREACHED


class CharacterUnavailable(Exception):
    """The call failed. It is safe to retry, because each scan is decided only once."""


class CharacterRefused(Exception):
    """The request is invalid, and a retry cannot succeed."""


class _Connection:
    """A channel with its stubs and its creation time on the monotonic clock."""

    def __init__(self, target: str) -> None:
        self.begun = time.monotonic()
        self.has_answered = False
        self.channel = grpc.insecure_channel(target, options=OPTIONS)
        self.character = character_pb2_grpc.CharacterServiceStub(self.channel)
        self.health = health_pb2_grpc.HealthStub(self.channel)


class CharacterClient:
    """Calls the pods of a headless Service round-robin. It connects on first use and reconnects when needed.

    ``timeout_seconds`` limits each call, including name resolution.
    """

    def __init__(self, host: str, port: int, *, timeout_seconds: float) -> None:
        self._target = f"dns:///{host}:{port}"
        self._timeout_seconds = timeout_seconds
        self._renewal = threading.Lock()
        self._connection = _Connection(self._target)
        self._former: _Connection | None = None

    def grant_reward(self, request: RewardRequest) -> Reward:
        """Returns the scan's decision, which never changes. Raises CharacterUnavailable or CharacterRefused."""
        return read_reward(
            self._call_with_tracing(GRANT_REWARD, lambda connection: connection.character.GrantReward, request)
        )

    def record_scan(self, request: RewardRequest) -> None:
        """Stores a completed scan's event, once. Raises CharacterUnavailable or CharacterRefused."""
        self._call_with_tracing(RECORD_SCAN, lambda connection: connection.character.RecordScan, request)

    def _call_with_tracing(self, name: str, method: Callable[[_Connection], Any], request: RewardRequest) -> Any:
        question = character_pb2.GrantRewardRequest(**request.model_dump(exclude_none=True))
        with start_span(name, SpanKind.CLIENT, {names.TASK_ID: request.task_id}) as traced:
            try:
                answer = self._call_service(method, question, traceparent=traced.traceparent)
            except grpc.RpcError as error:
                traced.set_outcome(error.code().name, is_fault=True)
                raise _translate_error(error) from error
            traced.set_outcome(grpc.StatusCode.OK.name)
        return answer

    def is_serving(self) -> bool:
        """Returns whether a pod could make and store a decision now. Returns False if none responds."""
        question = health_pb2.HealthCheckRequest(service=SERVICE)
        try:
            answer = self._call_service(lambda connection: connection.health.Check, question)
        except grpc.RpcError:
            return False
        return bool(answer.status == health_pb2.HealthCheckResponse.SERVING)

    def close(self) -> None:
        for connection in (self._connection, self._former):
            if connection is not None:
                connection.channel.close()

    def _call_service(
        self, method: Callable[[_Connection], Any], request: Any, *, traceparent: str | None = None
    ) -> Any:
        connection = self._connection
        metadata = None if traceparent is None else ((KEY, traceparent),)
        try:
            answer = method(connection)(request, timeout=self._timeout_seconds, wait_for_ready=False, metadata=metadata)
        except grpc.RpcError as error:
            if needs_new_channel(error.code(), has_answered=connection.has_answered):
                self._replace_channel(connection)
            raise
        connection.has_answered = True
        return answer

    def _replace_channel(self, failing: _Connection) -> None:
        """Opens a new channel for later calls. Calls on the old one may run until their timeout."""
        with self._renewal:
            age_seconds = time.monotonic() - failing.begun
            if self._connection is not failing or age_seconds < max(FAILING_SECONDS, self._timeout_seconds):
                return
            if self._former is not None:
                self._former.channel.close()
            self._former, self._connection = failing, _Connection(self._target)


def _translate_error(error: Any) -> CharacterUnavailable | CharacterRefused:
    """Converts a gRPC error. Only an error that no retry can fix is a refusal."""
    kind = CharacterRefused if error.code() is grpc.StatusCode.INVALID_ARGUMENT else CharacterUnavailable
    return kind(f"{error.code().name}: {error.details()}")


def read_character(character: character_pb2.Character) -> Character:
    return Character(code=character.code, name=character.name, type=character.type, dialog=character.dialog)


def read_reward(answer: character_pb2.GrantRewardResponse) -> Reward:
    """Returns the decision in a response. Raises CharacterUnavailable for an unknown status."""
    try:
        status = RewardStatus[character_pb2.RewardStatus.Name(answer.status)]
    except (KeyError, ValueError):
        raise CharacterUnavailable(f"the Character service returned the unknown status {answer.status}") from None
    return Reward(
        status=status,
        character=None if status is RewardStatus.NONE else read_character(answer.character),
        catalogue_version=answer.catalogue_version,
        decided_at=answer.decided_at.ToDatetime(UTC),
    )
