"""The shapes of tokens. The gateway verifies a signature first, so only an issuer could send most of them."""

import json
import time
from base64 import urlsafe_b64encode
from contextlib import suppress

from app.authz.check import read_token
from app.authz.tokens import BadToken
from tests.bench.parsers.measuring import Subject, fill
from tests.bench.parsers.requests import HEAD

CLAIMS = HEAD * 3 // 4 - 100


def check(authorization: str) -> str:
    with suppress(BadToken):
        read_token({"authorization": authorization}, "")
        return "accepted"
    return "refused"


def bearer(claims: str) -> str:
    return f"Bearer e30.{urlsafe_b64encode(claims.encode()).decode()}.c2lnbmF0dXJl"


def tokens() -> Subject:
    groups = [f"{number:08x}-0000-4000-8000-000000000000" for number in range(CLAIMS // 40)]
    roles = {f"client-{number}": {"roles": ["view", "edit"]} for number in range(CLAIMS // 44)}
    ordinary = {
        "many groups": bearer(json.dumps({"sub": "u1", "exp": 1, "groups": groups})),
        "many roles": bearer(json.dumps({"sub": "u1", "exp": 1, "resource_access": roles})),
    }
    malformed = {f"only {pattern!r}": "Bearer " + fill(pattern, HEAD) for pattern in (".", " ")}
    malformed |= {f"a payload of {pattern!r}": f"Bearer a.{fill(pattern, HEAD)}.a" for pattern in ("=", "!", "A")}
    malformed["deep arrays"] = bearer(fill("[", CLAIMS))
    malformed["repeated claims"] = bearer("{" + fill('"sub":0,', CLAIMS) + '"sub":0}')
    for claim in ("sub", "exp", "jti", "other"):
        for value in ("0", "{}", "[" * 50 + "]" * 50, '"\\n"', "1e-320", "9" * 4000):
            array = fill(value + ",", CLAIMS)
            malformed[f"{claim} as an array of {value[:6]}"] = bearer(f'{{"sub":"u1","{claim}":[{array}0]}}')
        malformed[f"{claim} as a long text"] = bearer(f'{{"sub":"u1","{claim}":"{fill("a", CLAIMS)}"}}')
    return Subject(check, time.process_time, ordinary, malformed)
