"""The gateway's token checks: whom it admits, under which user ID, and how it handles unavailable dependencies."""

import json
import statistics
import time
import uuid
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from itertools import repeat

import httpx
import jwt
import pytest

from app.gateway.public import ANSWER_SECONDS, DRAIN_SECONDS, HEAD_KILOBYTES
from app.state.record import task_key
from tests.common.clients import ModelControl, Scans, wait_for
from tests.common.collector import Collector
from tests.common.issuer import AUDIENCE, Issuer, Key
from tests.common.processes import frozen
from tests.common.raw_http import raw_connection
from tests.common.rewards import CAN
from tests.containers.support.application import API, AUTHZ, GATEWAY, WORKER, Application
from tests.containers.support.gateway import configuration

CHECKING = "gateway-2"
"""The gateway that checks tokens. It runs next to the default one, which trusts X-User-ID."""
HTTP_PORT = 8080
API_PORT = 8000
AUTHZ_PORT = 50052
HEALTH_PORT = 9001
TRACE = "4bf92f3577b34da6a3ce929d0e0e4736"
CALLERS_SPAN = "00f067aa0ba902b7"
TRIES = 15
REFUSED_SECONDS = 0.1
HELD_UP_SECONDS = 5.0
CLIENTS_SECONDS = 10
BODY = json.dumps({"image_url": CAN}).encode()

BAD_TOKENS: dict[str, Callable[[Issuer], str]] = {
    "expired": lambda issuer: issuer.token(exp=time.time() - 3600),
    "without an end": lambda issuer: issuer.token(exp=None),
    "of another issuer": lambda issuer: issuer.token(iss="https://other.example.com/"),
    "for another audience": lambda issuer: issuer.token(aud="other"),
    "for nobody": lambda issuer: issuer.token(sub=None),
    "signed by another key": lambda issuer: issuer.token(key=Key()),
    "not signed": lambda issuer: jwt.encode(
        jwt.decode(issuer.token(), options={"verify_signature": False}), None, algorithm="none"
    ),
    "no token": lambda issuer: "minji",
}


@pytest.fixture(scope="module")
def issuer(application: Application) -> Iterator[Issuer]:
    with Issuer(application.host) as issuing:
        yield issuing


@pytest.fixture(scope="module")
def gateway(application: Application, issuer: Issuer) -> Iterator[httpx.Client]:
    settings = {
        "AUTH_ISSUER": issuer.url,
        "AUTH_AUDIENCE": AUDIENCE,
        "AUTH_JWKS_URI": f"{issuer.url}jwks.json",
        "OTEL_EXPORTER_OTLP_ENDPOINT": f"http://{application.host}:{application.collector_port}",
    }
    (application.second_gateway / "envoy.json").write_text(configuration(**settings))
    with (
        application.running(AUTHZ, CHECKING, DRAIN_SECONDS="0.1"),
        httpx.Client(base_url=application.url(CHECKING, HTTP_PORT), timeout=30) as http,
    ):
        yield http


def post(gateway: httpx.Client, token: str | None, **headers: str) -> httpx.Response:
    authorization = {} if token is None else {"Authorization": f"Bearer {token}"}
    return gateway.post("/classify/async", json={"image_url": CAN}, headers=authorization | headers)


FORBIDDEN = (403, "forbidden")


def assert_refused(response: httpx.Response, status: int = 401, code: str = "unauthorized") -> None:
    assert response.status_code == status, response.text
    assert response.headers["content-type"] == "application/problem+json"
    assert response.json()["type"] == f"urn:eco2:problem:{code}"


def user_of(application: Application, accepted: httpx.Response) -> str | None:
    assert accepted.status_code == 202, accepted.text
    with application.redis() as store:
        return store.hget(task_key(accepted.json()["task_id"]), "user")


@pytest.fixture
def nothing_is_accepted(application: Application) -> Iterator[None]:
    before = application.metric(API, "scans_accepted_total")
    yield
    assert application.metric(API, "scans_accepted_total") == before


@pytest.mark.usefixtures("nothing_is_accepted")
@pytest.mark.parametrize("kind", [None, *BAD_TOKENS])
def test_gateway_rejects_invalid_tokens_quickly(gateway: httpx.Client, issuer: Issuer, kind: str | None) -> None:
    seconds = []
    for _ in range(TRIES):
        token = BAD_TOKENS[kind](issuer) if kind else None
        start = time.monotonic()
        response = post(gateway, token, **{"X-User-ID": "minji"})
        seconds.append(time.monotonic() - start)
        assert_refused(response, *(FORBIDDEN if kind == "for another audience" else ()))
    assert statistics.median(seconds) < REFUSED_SECONDS


def test_scan_belongs_to_token_subject(gateway: httpx.Client, issuer: Issuer, application: Application) -> None:
    accepted = post(gateway, issuer.token("minji"), **{"X-User-ID": "somebody-else"})
    assert user_of(application, accepted) == "minji"


@pytest.mark.usefixtures("nothing_is_accepted")
@pytest.mark.parametrize("scheme", ["Bearer", "bearer", "BEARER"])
def test_valid_token_does_not_validate_second_token(gateway: httpx.Client, issuer: Issuer, scheme: str) -> None:
    """The token that identifies the user must be the one whose signature was verified."""
    good = issuer.token("minji")
    forged = BAD_TOKENS["not signed"](issuer)
    forms = [
        (f"/classify/async?access_token={good}", [forged]),
        ("/classify/async", [good, forged]),
        ("/classify/async", [forged, good]),
    ]
    for path, tokens in forms:
        headers = [("Authorization", f"{scheme} {token}") for token in tokens]
        assert_refused(gateway.post(path, json={"image_url": CAN}, headers=headers))


@pytest.mark.long
def test_token_subject_reaches_reward_tables_unchanged(
    gateway: httpx.Client, issuer: Issuer, application: Application, model: ModelControl
) -> None:
    unique = uuid.uuid4().hex
    subjects = {
        f"auth0|{unique}",
        f"google-oauth2|{int(unique, 16)}",
        f"{unique}@example.com",
        f"민지-{unique}",
        unique.ljust(255, "x"),
    }
    for subject in subjects:
        assert post(gateway, issuer.token(subject)).status_code == 202

    def rows(table: str) -> set[str]:
        return {user for (user,) in application.query(f"SELECT user_id FROM {table}")}

    for table in ("reward_decisions", "character_ownerships", "user_characters"):
        wait_for(f"the users in {table}", lambda table=table: subjects <= rows(table))


def test_blocked_token_is_rejected_within_a_second(
    gateway: httpx.Client, issuer: Issuer, application: Application
) -> None:
    name = uuid.uuid4().hex
    token = issuer.token(jti=name)
    assert post(gateway, token).status_code == 202
    application.exec(AUTHZ, "python", "-m", "app.authz", "block", name, "--until", str(int(time.time()) + 3600))
    wait_for("its refusal", lambda: post(gateway, token).status_code == 401, 1, every_seconds=0.02)
    assert_refused(post(gateway, token))


@pytest.mark.long
def test_token_without_jti_is_blocked_via_stdin(
    gateway: httpx.Client, issuer: Issuer, application: Application
) -> None:
    token = issuer.token(jti=None)
    next_one = issuer.token(jti=None)
    assert post(gateway, token).status_code == 202
    application.exec(AUTHZ, "sh", "-c", 'echo "$0" | python -m app.authz block --stdin', token)
    wait_for("its refusal", lambda: post(gateway, token).status_code == 401)
    assert post(gateway, next_one).status_code == 202


@pytest.mark.long
@pytest.mark.parametrize("groups", [350, 600])
def test_gateway_accepts_large_tokens(
    gateway: httpx.Client, issuer: Issuer, application: Application, groups: int
) -> None:
    token = issuer.token("minji", groups=[str(uuid.uuid4()) for _ in range(groups)])
    assert user_of(application, post(gateway, token)) == "minji"
    too_much = {"Cookie": "x" * (HEAD_KILOBYTES * 1024 - len(token))}
    assert_refused(post(gateway, token, **too_much), 431, "head-too-large")


@pytest.mark.long
def test_authz_timeout_is_half_a_second(gateway: httpx.Client, issuer: Issuer, application: Application) -> None:
    with application.frozen(AUTHZ):
        response = post(gateway, issuer.token())
    assert_refused(response, 503, "unavailable")
    assert response.elapsed.total_seconds() > 0.45, "the gateway gave up before its timeout"


@pytest.mark.usefixtures("nothing_is_accepted")
@pytest.mark.parametrize("silently", [False, True], ids=["refuses", "is mute"])
def test_gateway_denies_requests_when_authz_is_down(
    gateway: httpx.Client, issuer: Issuer, application: Application, silently: bool
) -> None:
    with application.unreachable(AUTHZ_PORT, CHECKING, silently=silently):
        response = post(gateway, issuer.token())
        assert_refused(response, 503, "unavailable")
        assert response.json()["cause"] == "UnauthorizedExternalService"
        assert int(response.headers["retry-after"]) > 0
    wait_for("it to be asked again", lambda: post(gateway, None).status_code == 401)


@pytest.mark.long
def test_gateway_closes_connections_to_dead_pods(
    gateway: httpx.Client, issuer: Issuer, application: Application
) -> None:
    def connections() -> float:
        return sum(
            application.metric(CHECKING, "envoy_cluster_upstream_cx_active", upstream)
            for upstream in ('"api"', '"authz"')
        )

    wait_for("connections to both", lambda: post(gateway, issuer.token()).status_code == 202)
    with (
        application.unreachable(AUTHZ_PORT, CHECKING, silently=True),
        application.unreachable(API_PORT, CHECKING, silently=True),
    ):
        response = gateway.get("/livez")
        assert_refused(response, 503, "unavailable")
        assert "UpstreamConnection" in response.json()["cause"]
        assert response.elapsed.total_seconds() < CLIENTS_SECONDS
        wait_for("the idle ones to be closed", lambda: not connections(), CLIENTS_SECONDS)
    wait_for("new connections", lambda: post(gateway, issuer.token()).status_code == 202)


@pytest.mark.long
def test_gateway_times_out_post_before_client_does(
    gateway: httpx.Client, issuer: Issuer, application: Application
) -> None:
    with frozen(application.processes(API)):
        response = gateway.post("/classify/async", json={}, headers={"Authorization": f"Bearer {issuer.token()}"})
    assert_refused(response, 503, "unavailable")
    assert (response.json()["cause"], response.headers["retry-after"]) == ("UpstreamRequestTimeout", "2")
    assert response.elapsed.total_seconds() < CLIENTS_SECONDS


@pytest.mark.long
def test_key_rotation_rejects_no_valid_token(gateway: httpx.Client, issuer: Issuer) -> None:
    old = issuer.token()
    time.sleep(1)  # keys fetched because of a bad token are cached for this long
    issuer.published.append(Key())
    new = issuer.token()
    assert [post(gateway, token).status_code for token in (new, old) * 5] == [202] * 10


@pytest.mark.long
def test_cached_keys_work_during_issuer_outage(gateway: httpx.Client, issuer: Issuer, application: Application) -> None:
    known = issuer.token(key=issuer.published[0])
    with application.unreachable(issuer.port, CHECKING):
        assert post(gateway, known).status_code == 202
        time.sleep(1)  # keys fetched because of a bad token are cached for this long
        assert_refused(post(gateway, issuer.token(key=Key())), 503, "keys-unavailable")


@pytest.mark.usefixtures("nothing_is_accepted")
@pytest.mark.parametrize(
    "line",
    [
        "POST /%63lassify/async",
        "POST //classify/async",
        "POST /./classify/async",
        "POST /classify/async/",
        "POST /task/x/../../classify/async",
        "POST /task/x/events",
        "POST http://scan-api:8000/classify/async",
        "PUT /classify/async",
        "post /classify/async",
        "GETS /classify/async",
    ],
)
def test_path_variants_do_not_bypass_authentication(gateway: httpx.Client, line: str) -> None:
    with raw_connection(gateway.base_url) as client:
        head = f"{line} HTTP/1.1\r\nHost: x\r\nX-User-ID: minji\r\nContent-Type: application/json\r\n"
        client.send(f"{head}Content-Length: {len(BODY)}\r\n\r\n".encode() + BODY)
        assert client.answer().status in (400, 401, 404)


def test_me_identifies_user_only_by_token(gateway: httpx.Client, issuer: Issuer) -> None:
    other = {"X-User-ID": "minji"}
    assert_refused(gateway.get("/me", headers=other))
    assert_refused(gateway.delete("/me", headers=other))
    assert gateway.get("/me", headers={"Authorization": f"Bearer {issuer.token()}"}).status_code == 200
    assert gateway.get("/%6de", headers=other).status_code in (401, 404), "an encoded path let the header set the user"


@pytest.mark.long
def test_items_need_no_token_and_follow_the_language(gateway: httpx.Client) -> None:
    response = gateway.get("/items", params={"q": "음료캔"}, headers={"Accept-Language": "en-US,en;q=0.9"})
    assert response.json()["items"][0]["name"] == "drink can"
    assert "Accept-Language" in response.headers["Vary"]


@pytest.mark.long
def test_abusive_requests_do_not_block_other_clients(gateway: httpx.Client, issuer: Issuer) -> None:
    # The gateway has cached the first key. It would fetch a newer one every second from this busy process.
    token = issuer.token(key=issuer.published[0])
    # Send in chunks, because httpx copies a single large body repeatedly, which blocks this process's other threads.
    chunk = bytes(64 * 1024)
    huge_bytes = 50 * 2**20
    is_over = time.monotonic() + 5

    def until_over(piece: bytes, pause_seconds: float) -> Iterator[bytes]:
        while time.monotonic() < is_over:
            yield piece
            time.sleep(pause_seconds)

    def send(content: Iterator[bytes], **headers: str) -> int | None:
        headers |= {"Authorization": f"Bearer {token}", "Content-Type": "application/json"}
        with suppress(httpx.TransportError):
            return others.post("/classify/async", content=content, headers=headers).status_code
        return None

    def slow() -> int | None:
        return send(until_over(b" ", 0.1))

    def huge() -> int | None:
        return send(repeat(chunk, huge_bytes // len(chunk)), **{"Content-Length": str(huge_bytes)})

    def endless() -> int | None:
        return send(until_over(chunk, 0))

    with httpx.Client(base_url=gateway.base_url) as others, ThreadPoolExecutor(9) as pool:
        sending = [pool.submit(request) for request in (slow, huge, endless) * 3]
        seconds = []
        while time.monotonic() < is_over:
            response = post(gateway, token)
            assert response.status_code == 202, response.text
            seconds.append(response.elapsed.total_seconds())
            time.sleep(0.1)
    assert max(seconds) < HELD_UP_SECONDS
    assert 202 not in [future.result() for future in sending]


@pytest.mark.long
def test_event_stream_is_unbuffered_and_needs_no_token(
    gateway: httpx.Client, issuer: Issuer, model: ModelControl
) -> None:
    with model.set(vision_seconds=3.0):
        task_id = post(gateway, issuer.token()).json()["task_id"]
        with Scans(gateway).stream(task_id) as events:
            assert next(events).data["status"] != "completed"
            assert list(events)[-1].data["status"] == "completed"


@pytest.mark.long
def test_event_stream_outlasts_request_timeout(gateway: httpx.Client, issuer: Issuer, model: ModelControl) -> None:
    with model.set(fault="error429", retry_after_seconds=ANSWER_SECONDS + 5):
        task_id = post(gateway, issuer.token()).json()["task_id"]
        start = time.monotonic()
        with Scans(gateway).stream(task_id) as events:
            next(event for event in events if event.data["waiting"])
            model.call_control_api(fault=None)
            assert list(events)[-1].data["status"] == "completed"
    assert time.monotonic() - start > ANSWER_SECONDS


@pytest.mark.long
def test_gateway_propagates_trace_context(gateway: httpx.Client, issuer: Issuer, application: Application) -> None:
    subject = f"user-{uuid.uuid4().hex}"
    token = issuer.token(subject)
    with Collector(application.host, application.collector_port) as collector:
        accepted = post(gateway, token, traceparent=f"00-{TRACE}-{CALLERS_SPAN}-01")
        assert accepted.status_code == 202
        names = ("POST /classify/async",) * 2
        spans = wait_for(
            "both spans",
            lambda: (
                [span for span in collector.of_trace(TRACE) if span.name in names][1:]
                and [span for span in collector.of_trace(TRACE) if span.name in names]
            ),
        )
        [first, second] = spans
        assert (first.service, first.parent_id) == ("gateway", CALLERS_SPAN)
        assert (second.service, second.parent_id) == ("scan-api", first.span_id)
        assert not [body for body in collector.bodies if subject.encode() in body or token.encode() in body]


@pytest.mark.long
def test_gateway_limits_metrics_and_logs_only_failures(
    gateway: httpx.Client, issuer: Issuer, application: Application
) -> None:
    token = issuer.token("minji-of-the-log")
    query = f"query-{uuid.uuid4().hex}"
    with application.unreachable(AUTHZ_PORT, CHECKING):
        gateway.post(f"/classify/async?{query}", json={}, headers={"Authorization": f"Bearer {token}"})
    post(gateway, None)

    page = application.metrics(CHECKING)
    assert len([line for line in page.splitlines() if not line.startswith("#")]) < 100
    assert application.metric(CHECKING, "envoy_http_downstream_rq_xx", 'class="5"') > 0
    assert application.metric(CHECKING, "envoy_http_jwt_authn_denied") > 0
    assert application.metric(CHECKING, "envoy_http_ext_authz_error") > 0
    assert application.metric(CHECKING, "envoy_server_memory_allocated") > 0

    logs = application.logs(CHECKING)
    lines = [json.loads(line) for line in logs.splitlines()]
    assert all(set(line) == {"time", "level", "logger", "message"} for line in lines)
    assert [line for line in lines if line["message"].startswith("POST /classify/async: 503 ")]
    assert not [secret for secret in (token, query, "minji-of-the-log") if secret in logs]
    # Only one test runs a trace collector, so exporting spans usually fails.
    of_spans = [line for line in lines if line["logger"] == "tracing"]
    assert len(of_spans) < application.metric(CHECKING, "envoy_server_uptime") / 5


@pytest.mark.long
@pytest.mark.parametrize(
    "settings",
    [
        {},
        {"OTEL_EXPORTER_OTLP_ENDPOINT": "https://collector.example.com:4318"},
        {"AUTH_ISSUER": "a", "AUTH_AUDIENCE": "b", "AUTH_JWKS_URI": "https://issuer.example.com/jwks.json"},
        {"AUTH_ISSUER": "a", "AUTH_AUDIENCE": "b", "AUTH_JWKS": json.dumps({"keys": [Key().public]})},
    ],
    ids=["no issuer", "traces", "keys at an address", "keys themselves"],
)
def test_envoy_accepts_every_configuration(
    gateway: httpx.Client, application: Application, settings: dict[str, str]
) -> None:
    (application.second_gateway / "other.json").write_text(configuration(**settings))
    application.exec(CHECKING, "envoy", "--mode", "validate", "--config-path", "/gateway/other.json")


@pytest.mark.long
def test_responses_do_not_contain_internal_hostname(gateway: httpx.Client, issuer: Issuer) -> None:
    """The gateway calls the API by a hostname that clients cannot reach."""
    answers = [post(gateway, issuer.token()), *map(gateway.get, ("/", "/docs", "/docs/", "/openapi.json", "/web"))]
    assert answers[0].headers["location"].startswith("/task/")
    assert not [response.url for response in answers if f"{API}:8000" in f"{response.headers.raw}{response.text}"]


@pytest.mark.long
def test_gateway_drains_uploads_on_shutdown(
    gateway: httpx.Client, issuer: Issuer, application: Application, model: ModelControl
) -> None:
    """This must be the last test of this gateway, because it stays shut down."""

    def says_farewell() -> bool:
        response = gateway.get("/")
        assert response.status_code == 200
        return response.headers.get("connection") == "close"

    assert not says_farewell()
    head = f"POST /classify/async HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer {issuer.token()}\r\n"
    head += f"Content-Type: application/json\r\nContent-Length: {len(BODY)}\r\n\r\n"
    with (
        application.without(WORKER),
        Scans(gateway).stream(post(gateway, issuer.token()).json()["task_id"]) as events,
        ThreadPoolExecutor(1) as pool,
        raw_connection(gateway.base_url) as upload,
    ):
        next(events)
        upload.send(head.encode() + BODY[:-1])
        draining = pool.submit(httpx.get, f"{application.url(CHECKING, HEALTH_PORT)}/drain", timeout=120)
        wait_for("the farewell", says_farewell, 10)
        with pytest.raises(TimeoutError):
            draining.result(DRAIN_SECONDS + 2)
        upload.send(BODY[-1:])
        response = upload.answer()
        assert response.status == 202
        assert draining.result(10).status_code == 200, "an open event stream blocked the drain"
    assert Scans(gateway).finish(response.document["task_id"])["status"] == "completed"


@pytest.mark.long
def test_user_header_applies_without_issuer(application: Application) -> None:
    headers = {"X-User-ID": "minji"}
    url = f"{application.url(GATEWAY, HTTP_PORT)}/classify/async"
    assert user_of(application, httpx.post(url, json={"image_url": CAN}, headers=headers)) == "minji"
