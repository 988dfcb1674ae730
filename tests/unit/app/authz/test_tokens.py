"""Tests how a token is identified for blocking, and the arguments of the command that blocks it."""

import io
import json
import random
import time
from base64 import urlsafe_b64encode
from collections.abc import Callable
from contextlib import suppress
from typing import Any

import pytest

from app.authz.__main__ import parse_arguments
from app.authz.check import read_token
from app.authz.tokens import BadToken, extract_jwt_payload, read_payload
from app.gateway.public import CLOCK_SKEW_SECONDS

LATER = 4102444800
Pipe = Callable[[str], None]


def jwt(**claims: Any) -> str:
    payload = urlsafe_b64encode(json.dumps({"sub": "minji", **claims}).encode()).rstrip(b"=").decode()
    return f"header.{payload}.signature"


def id_of(token: str) -> str:
    read = read_token({"authorization": f"Bearer {token}"}, "")
    assert read is not None
    return read.id


@pytest.fixture
def pipe(monkeypatch: pytest.MonkeyPatch) -> Pipe:
    return lambda text: monkeypatch.setattr("sys.stdin", io.TextIOWrapper(io.BytesIO(text.encode())))


def test_token_id_is_jti_or_uti() -> None:
    assert id_of(jwt(jti="one", uti="two")) == "one"
    assert id_of(jwt(uti="two")) == "two"


@pytest.mark.parametrize("claims", [{}, {"jti": ""}, {"jti": 5}, {"jti": "x" * 257}, {"uti": None}])
def test_token_id_falls_back_to_claims_hash(claims: dict[str, Any]) -> None:
    first, second = (id_of(jwt(iat=issued, **claims)) for issued in (1, 2))
    assert first.startswith("sha256:")
    assert first != second


def test_token_id_ignores_encoding_variants() -> None:
    token = jwt()
    forwarded = read_token({"x-payload": f"{extract_jwt_payload(token)}=="}, "x-payload")
    assert forwarded is not None
    assert {id_of(f" {token}"), id_of(f"{token}="), forwarded.id} == {id_of(token)}


def test_token_may_have_many_roles_but_not_thousands_of_nested_values() -> None:
    assert id_of(jwt(jti="one", resource_access={f"client-{n}": {"roles": ["a"]} for n in range(1500)})) == "one"
    with pytest.raises(BadToken, match="cannot be read"):
        id_of(jwt(jti=[[[]]] * 2000))


def test_corrupted_token_is_parsed_or_cleanly_rejected() -> None:
    rng = random.Random(1)
    refused = 0
    for _ in range(2000):
        token = list(jwt(jti="one", exp=LATER))
        for _ in range(rng.randint(1, 3)):
            token[rng.randrange(len(token))] = rng.choice(["", ".", "=", "A", "_", "é", "\0"])
        refused += 1
        with suppress(BadToken):
            assert 1 <= len(read_payload(extract_jwt_payload("".join(token))).id) <= 256
            refused -= 1
    assert 0 < refused < 2000


@pytest.mark.parametrize("form", ["{}", "{}\r\n", "Bearer {}\n"])
def test_block_reads_id_and_expiry_from_stdin(pipe: Pipe, form: str) -> None:
    token = jwt(exp=LATER)
    pipe(form.format(token))
    block = parse_arguments(["block", "--stdin"])
    assert (block.jti, block.until) == (id_of(token), LATER + CLOCK_SKEW_SECONDS)
    pipe(form.format(token))
    assert parse_arguments(["unblock", "--stdin"]).jti == id_of(token)


def test_block_covers_clock_skew() -> None:
    expired = int(time.time()) - 1
    assert parse_arguments(["block", "one", "--until", str(expired)]).until == expired + CLOCK_SKEW_SECONDS


@pytest.mark.parametrize(
    ("words", "given", "message"),
    [
        (["block"], "", "jti --stdin is required"),
        (["block", "one"], "", "pass it with --until"),
        (["block", "one", "--until", "nan"], "", "is not a finite time"),
        (["block", "one", "--stdin"], "", "not allowed with"),
        (["block", "--stdin"], "opaque-secret", "is not a JWT"),
        (["block", "--stdin"], jwt(), "pass it with --until"),
        (["block", "--stdin"], jwt(exp=1), "has expired"),
    ],
)
def test_usage_error_does_not_print_token(
    pipe: Pipe, capsys: pytest.CaptureFixture[str], words: list[str], given: str, message: str
) -> None:
    pipe(given)
    with pytest.raises(SystemExit, match="2"):
        parse_arguments(words)
    stderr = capsys.readouterr().err
    assert message in stderr
    assert not given or given not in stderr
