"""Tests the /me routes. docs/reference/api.md shows the normal response."""

import grpc
import pytest
from redis.exceptions import ConnectionError

from app.character import character_pb2
from tests.common.app.fakes import Api


def test_me_is_empty_for_new_user(api: Api) -> None:
    response = api.client.get("/me", headers={"X-User-ID": "new"})
    assert response.json() == {"scans": [], "characters": [], "last_visit": None}
    assert response.headers["Cache-Control"] == "no-store", "a cache could serve the response to another user"


@pytest.mark.parametrize("method", ["GET", "DELETE"])
def test_me_requires_user_id(api: Api, method: str) -> None:
    assert api.client.request(method, "/me").status_code == 400


@pytest.mark.parametrize("method", ["GET", "DELETE"])
def test_character_outage_returns_503(api: Api, method: str) -> None:
    code = grpc.StatusCode.UNAVAILABLE
    api.users.fault = grpc.aio.AioRpcError(code, grpc.aio.Metadata(), grpc.aio.Metadata(), details="away")
    response = api.client.request(method, "/me", headers={"X-User-ID": "u1"})
    assert (response.status_code, response.json()["type"]) == (503, "urn:eco2:problem:character-unavailable")
    assert int(response.headers["Retry-After"]) > 0


def test_erasure_is_not_recorded_when_redis_is_down(api: Api) -> None:
    api.users.known["u1"] = character_pb2.GetUserResponse()
    api.scans.fault = ConnectionError()
    response = api.client.delete("/me", headers={"X-User-ID": "u1"})
    assert (response.status_code, response.json()["type"]) == (503, "urn:eco2:problem:redis-unavailable")
    assert "u1" in api.users.known


def test_wrong_method_returns_405_with_allow_header(api: Api) -> None:
    response = api.client.put("/me")
    assert (response.status_code, response.headers["Allow"]) == (405, "GET, DELETE")
