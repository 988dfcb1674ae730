"""Runs the authorisation service in two containers, and calls it as Envoy does."""

import json
import time
import uuid
from base64 import urlsafe_b64encode
from collections.abc import Iterator
from contextlib import ExitStack
from typing import Any

import grpc
import pytest
from grpc_health.v1 import health_pb2, health_pb2_grpc

from app import topology
from app.authz.blocklist import BlockStore
from app.authz.external_auth_pb2 import CheckRequest
from app.authz.external_auth_pb2_grpc import AuthorizationStub
from tests.common.clients import Broker, wait_for
from tests.containers.support.application import AUTHZ, Application

pytestmark = pytest.mark.long

BOTH = (AUTHZ, "authz-2")
GRPC_PORT = 50052
BROKER_PORT = 5672
REDIS_PORT = 6379
ANSWER_SECONDS = 30
OLD = f"token-{uuid.uuid4()}"
"""A token that is blocked before the containers start."""


class Authz:
    """One of the service's containers."""

    def __init__(self, channel: grpc.Channel) -> None:
        self._stub = AuthorizationStub(channel)
        self._health = health_pb2_grpc.HealthStub(channel)

    def check(self, jti: str | None, user: str = "user-1", **headers: str) -> Any:
        request = CheckRequest()
        if jti is not None:
            headers["authorization"] = f"Bearer {_encoded({'alg': 'none'})}.{_encoded({'jti': jti, 'sub': user})}.x"
        request.attributes.request.http.headers.update({name.replace("_", "-"): headers[name] for name in headers})
        return self._stub.Check(request, timeout=ANSWER_SECONDS)

    def refuses(self, jti: str) -> bool:
        return bool(self.check(jti).denied_response.status.code == 401)

    def is_serving(self) -> bool:
        response = self._health.Check(health_pb2.HealthCheckRequest(), timeout=ANSWER_SECONDS)
        return bool(response.status == health_pb2.HealthCheckResponse.SERVING)


def _encoded(document: Any) -> str:
    return urlsafe_b64encode(json.dumps(document).encode()).rstrip(b"=").decode()


def run_blocklist_cli(application: Application, *words: str, check: bool = True) -> tuple[int, str]:
    """Runs the block list CLI in the first container, and returns its exit code and output."""
    result = application.exec(AUTHZ, "python", "-m", "app.authz", *words, check=check)
    return result.returncode, result.stdout + result.stderr


def in_an_hour() -> str:
    return str(int(time.time()) + 3600)


@pytest.fixture(scope="module")
def authz_pair(application: Application) -> Iterator[list[Authz]]:
    with application.redis() as store:
        BlockStore(store).block_token(OLD, until=time.time() + 3600)
    with application.running(*BOTH, DRAIN_SECONDS="0.1"), ExitStack() as channels:
        targets = [f"127.0.0.1:{application.port(name, GRPC_PORT)}" for name in BOTH]
        yield [Authz(channels.enter_context(grpc.insecure_channel(target))) for target in targets]


@pytest.fixture
def jti() -> str:
    return f"token-{uuid.uuid4()}"


def test_user_id_comes_only_from_token(authz_pair: list[Authz], jti: str) -> None:
    [user] = authz_pair[0].check(jti, user="user-7", x_user_id="somebody-else").ok_response.headers
    assert (user.header.key, user.header.value) == ("x-user-id", "user-7")
    assert authz_pair[0].check(None, x_user_id="somebody").denied_response.status.code == 401


def test_new_container_loads_existing_blocklist(authz_pair: list[Authz]) -> None:
    assert all(authz.is_serving() and authz.refuses(OLD) for authz in authz_pair)


def test_block_expires_with_token(application: Application, broker: Broker, authz_pair: list[Authz], jti: str) -> None:
    with application.redis() as store:
        blocked = BlockStore(store).block_token(jti, until=time.time() + 5)
    broker.publish(topology.AUTHZ_FANOUT.name, "", blocked.model_dump_json())
    wait_for("all to refuse it", lambda: all(authz.refuses(jti) for authz in authz_pair), every_seconds=0.02)
    wait_for("its end", lambda: not any(authz.refuses(jti) for authz in authz_pair))


def test_blocked_token_is_denied_by_all_containers_immediately(
    application: Application, authz_pair: list[Authz], jti: str
) -> None:
    """The second container's once-a-minute reload from Redis is blocked, so it relies on the messages alone."""
    assert not any(authz.refuses(jti) for authz in authz_pair)
    with application.unreachable(REDIS_PORT, BOTH[1]):
        run_blocklist_cli(application, "block", jti, "--until", in_an_hour())
        wait_for("all to refuse it", lambda: all(authz.refuses(jti) for authz in authz_pair))
        run_blocklist_cli(application, "unblock", jti)
        wait_for("all to let it pass", lambda: not any(authz.refuses(jti) for authz in authz_pair))


def test_authz_keeps_serving_without_redis(application: Application, authz_pair: list[Authz], jti: str) -> None:
    with application.unreachable(REDIS_PORT, *BOTH):
        code, output = run_blocklist_cli(application, "block", jti, "--until", in_an_hour(), check=False)
        assert (code, "did not confirm" in output) == (1, True)
        assert all(authz.is_serving() and authz.refuses(OLD) and not authz.refuses(jti) for authz in authz_pair)


def test_blocklist_syncs_after_broker_outage(application: Application, authz_pair: list[Authz], jti: str) -> None:
    """During the outage, the service keeps serving and reports its staleness. Afterwards, it receives changes again."""

    def stale_seconds() -> list[float]:
        return [application.metric(name, "authz_blocklist_stale_seconds") for name in BOTH]

    with application.unreachable(BROKER_PORT, *BOTH):
        wait_for("all to be stale", lambda: all(stale_seconds()))
        code, output = run_blocklist_cli(application, "block", jti, "--until", in_an_hour(), check=False)
        assert (code, "notifying the pods failed" in output) == (1, True)
        assert all(authz.is_serving() and authz.refuses(OLD) and not authz.refuses(jti) for authz in authz_pair)
    wait_for("all to be in step", lambda: not any(stale_seconds()))
    assert all(authz.refuses(jti) for authz in authz_pair), "a token blocked during the outage is still accepted"
    run_blocklist_cli(application, "unblock", jti)
    wait_for("all to let it pass", lambda: not any(authz.refuses(jti) for authz in authz_pair))
