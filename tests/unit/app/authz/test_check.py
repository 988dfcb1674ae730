"""Tests the responses to Envoy's authorization checks."""

import json
from base64 import urlsafe_b64encode
from typing import Any

import grpc
import pytest

from app.authz.blocklist import BlockList
from app.authz.check import AuthorizationService
from app.authz.external_auth_pb2 import CheckRequest, HeaderValueOption

CLAIMS = {"jti": "token-1", "sub": "user-1"}


def encoded(document: Any) -> str:
    return urlsafe_b64encode(json.dumps(document).encode()).rstrip(b"=").decode()


def bearer(claims: Any = CLAIMS) -> dict[str, str]:
    return {"authorization": f"Bearer {encoded({'alg': 'RS256'})}.{encoded(claims)}.signature"}


def check(headers: dict[str, str], *blocked: str, payload_header: str = "", allow_anonymous: bool = False) -> Any:
    tokens = BlockList(clock=lambda: 0.0)
    tokens.replace(dict.fromkeys(blocked, 1.0), version=1)
    service = AuthorizationService(tokens, payload_header=payload_header, allow_anonymous=allow_anonymous)
    request = CheckRequest()
    request.attributes.request.http.headers.update(headers)
    context: Any = None
    return service.Check(request, context)


def assert_denied(response: Any) -> None:
    assert response.status.code == grpc.StatusCode.UNAUTHENTICATED.value[0]
    assert response.denied_response.status.code == 401
    assert json.loads(response.denied_response.body)["status"] == 401


def test_user_id_comes_only_from_token() -> None:
    response = check({**bearer(), "x-user-id": "somebody-else"})
    assert response.status.code == 0
    [user] = response.ok_response.headers
    assert (user.header.key, user.header.value) == ("x-user-id", "user-1")
    assert user.append_action == HeaderValueOption.OVERWRITE_IF_EXISTS_OR_ADD, (
        "the client's own user header is not overwritten"
    )
    assert not response.ok_response.headers_to_remove, "Envoy would remove the header after setting it"


def test_blocked_token_is_refused() -> None:
    assert_denied(check(bearer(), "token-1"))


def test_token_with_hundreds_of_groups_passes() -> None:
    assert check(bearer(CLAIMS | {"groups": ["g" * 36] * 580})).status.code == 0


def test_missing_token_follows_allow_anonymous() -> None:
    assert_denied(check({"x-user-id": "somebody"}))
    response = check({"x-user-id": "somebody"}, allow_anonymous=True)
    assert response.status.code == 0
    assert list(response.ok_response.headers_to_remove) == ["x-user-id"], "an anonymous client could set any user ID"


@pytest.mark.parametrize(
    "headers",
    [
        {"authorization": "Basic dTpw"},
        {"authorization": "Bearer"},
        {"authorization": "Bearer a.b"},
        {"authorization": "Bearer a.!.c"},
        {"authorization": f"{bearer()['authorization']}, {bearer()['authorization']}"},
        {"authorization": "Bearer a." + "A" * 20_000 + ".c"},
        bearer([]),
        bearer({"jti": "token-1"}),
        bearer({"jti": "token-1", "sub": "a\r\nx-admin: 1"}),
        bearer({"jti": "token-1", "sub": "x" * 256}),
    ],
)
@pytest.mark.parametrize("allow_anonymous", [True, False])
def test_bad_token_is_denied_even_if_anonymous_is_allowed(headers: dict[str, str], allow_anonymous: bool) -> None:
    assert_denied(check(headers, allow_anonymous=allow_anonymous))


def test_forwarded_payload_overrides_authorization_header() -> None:
    payload = encoded({"jti": "token-2", "sub": "user-2"})
    response = check({**bearer(), "x-jwt-payload": payload}, payload_header="X-JWT-Payload")
    assert response.ok_response.headers[0].header.value == "user-2"
    assert_denied(check(bearer(), payload_header="X-JWT-Payload"))


def test_check_is_unavailable_until_blocklist_loads() -> None:
    class Context:
        def abort(self, code: grpc.StatusCode, details: str) -> None:
            raise RuntimeError(code)

    context: Any = Context()
    service = AuthorizationService(BlockList(), payload_header="", allow_anonymous=True)
    with pytest.raises(RuntimeError, match="UNAVAILABLE"):
        service.Check(CheckRequest(), context)
