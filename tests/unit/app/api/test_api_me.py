"""Tests the /me routes. docs/reference/api.md shows the normal response."""

import grpc
import pytest
from redis.exceptions import ConnectionError

from app.character import character_pb2
from tests.unit.app.conftest import Api


def test_who_has_done_nothing_yet_has_nothing(api: Api) -> None:
    answer = api.client.get("/me", headers={"X-User-ID": "new"})
    assert answer.json() == {"scans": [], "characters": [], "last_visit": None}
    assert answer.headers["Cache-Control"] == "no-store", "a cache would show it to the next user"


@pytest.mark.parametrize("method", ["GET", "DELETE"])
def test_nobody_is_asked_who_they_are(api: Api, method: str) -> None:
    assert api.client.request(method, "/me").status_code == 400


@pytest.mark.parametrize("code", [grpc.StatusCode.UNAVAILABLE, grpc.StatusCode.UNIMPLEMENTED])
@pytest.mark.parametrize("method", ["GET", "DELETE"])
def test_an_outage_of_character_is_a_problem_that_passes(api: Api, method: str, code: grpc.StatusCode) -> None:
    """An earlier release of Character does not implement the call."""
    api.users.fault = grpc.aio.AioRpcError(code, grpc.aio.Metadata(), grpc.aio.Metadata(), details="away")
    answer = api.client.request(method, "/me", headers={"X-User-ID": "u1"})
    assert (answer.status_code, answer.json()["type"]) == (503, "urn:eco2:problem:character-unavailable")
    assert int(answer.headers["Retry-After"]) > 0


def test_postgres_notes_no_erasure_while_the_users_scans_may_still_complete(api: Api) -> None:
    api.users.known["u1"] = character_pb2.GetUserResponse()
    api.scans.fault = ConnectionError()
    answer = api.client.delete("/me", headers={"X-User-ID": "u1"})
    assert (answer.status_code, answer.json()["type"]) == (503, "urn:eco2:problem:redis-unavailable")
    assert "u1" in api.users.known


def test_another_method_is_told_all_that_the_path_has(api: Api) -> None:
    answer = api.client.put("/me")
    assert (answer.status_code, answer.headers["Allow"]) == (405, "GET, DELETE")
