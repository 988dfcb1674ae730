"""Invalid or malicious input gets a problem document with a helpful message, and creates no scan."""

import runpy
import time
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import httpx
import pytest

from app.gateway.public import BODY_SECONDS, HEAD_SECONDS
from tests.common.clients import ROOT, Scans
from tests.common.raw_http import RawResponse, raw_connection
from tests.containers.support.application import API, Application

USER = {"X-User-ID": "tester"}
ADDRESS = "https://x.example.com/a.jpg"
MIB = 1024 * 1024
ELEVEN_MEGABYTES = runpy.run_path(str(ROOT / "tests" / "data" / "bad_photos.py"))["oversized_jpeg"]()
"""A photo that is valid except for its size."""
GOOD_PHOTO = (ROOT / "tests" / "data" / "can.jpg").read_bytes()


def image(content: bytes, name: str = "photo.jpg", **fields: str) -> dict[str, Any]:
    return {"files": {"image": (name, content, "image/jpeg")}, "data": fields, "headers": USER}


def by_url(image_url: str, **fields: Any) -> dict[str, Any]:
    return {"json": {"image_url": image_url, **fields}, "headers": USER}


def raw_body(content_type: str, content: bytes) -> dict[str, Any]:
    return {"content": content, "headers": {**USER, "Content-Type": content_type}}


MISTAKES = {
    "no file": ({"data": {"note": "x"}, "files": {"other": b"x"}, "headers": USER}, 422),
    "no body": ({"headers": USER}, 415),
    "11 MB": (image(ELEVEN_MEGABYTES), 413),
    "unknown field in a form": (image(GOOD_PHOTO, note="x"), 422),
    "a text too long in a form": (image(GOOD_PHOTO, user_input="가" * 501), 422),
    "two photos": ({"files": [("image", GOOD_PHOTO), ("image", GOOD_PHOTO)], "headers": USER}, 400),
    "5000 fields": (image(GOOD_PHOTO, **{f"field{number}": "x" for number in range(5000)}), 422),
    "wrong boundary": (raw_body("multipart/form-data; boundary=a", b"--b\r\n\r\nx\r\n--b--\r\n"), 400),
    "no boundary": (raw_body("multipart/form-data", b"--b\r\n\r\nx\r\n--b--\r\n"), 400),
    "empty form": (raw_body("multipart/form-data; boundary=b; charset=utf-7", b"--b--\r\n"), 422),
    "wrong content type": (raw_body("text/plain", b"a=b"), 415),
    "a bare photo": (raw_body("image/jpeg", GOOD_PHOTO), 415),
    "broken JSON": (raw_body("application/json", b"{"), 400),
    "compressed JSON": (raw_body("application/json", b"\x1f\x8b\x08\x00\x00\x00\x00\x00"), 400),
    "deeply nested JSON": (raw_body("application/json", b"[" * 10_000), 400),
    "half a character in JSON": (raw_body("application/json", b'{"image_url": "https://a.bc/\\ud800"}'), 422),
    "large JSON": (by_url(ADDRESS, user_input="x" * 20_000), 413),
    "unknown field in JSON": (by_url(ADDRESS, note="x"), 422),
    "no user": ({"json": {"image_url": ADDRESS}}, 400),
    "malformed user": ({"json": {"image_url": ADDRESS}, "headers": {"X-User-ID": "a b"}}, 400),
    "malformed key": ({"json": {"image_url": ADDRESS}, "headers": {**USER, "Idempotency-Key": "a b"}}, 400),
    "http image_url": (by_url("http://x.example.com/a.jpg"), 422),
    "private image_url": (by_url("https://192.168.0.1/a.jpg"), 422),
    "loopback image_url": (by_url("https://127.0.0.1/a.jpg"), 422),
    "loopback image_url in other figures": (by_url("https://0x7f.1/a.jpg"), 422),
    "image_url in the cluster": (by_url("https://redis.redis.svc/a.jpg"), 422),
    "credentials in image_url": (by_url("https://me:secret@x.example.com/a.jpg"), 422),
}
BAD_FILES = sorted((ROOT / "tests" / "data" / "bad").iterdir())
STATUS_OF_BAD_FILES = {
    "bomb.png": 422,
    "drawing.svg": 415,
    "empty.jpg": 422,
    "heic.jpg": 422,
    "hidden-pixels.avif": 422,
    "no-pixels.png": 422,
    "start-only.jpg": 422,
    "text.jpg": 415,
    "truncated.jpg": 422,
}
RAW = {
    "100 kB of headers": (
        b"GET /livez HTTP/1.1\r\nHost: localhost\r\n" + b"X-Padding: %b\r\n" % (b"x" * 1000) * 100 + b"\r\n",
        431,
    ),
    "a header of 100 kB": (b"GET /livez HTTP/1.1\r\nHost: localhost\r\nX-Padding: %b\r\n\r\n" % (b"x" * 100_000), 431),
    "a URL of 100 kB": (b"GET /%b HTTP/1.1\r\nHost: localhost\r\n\r\n" % (b"x" * 100_000), 431),
    "50 MB without an end of a line": (b"GET /livez HTTP/1.1\r\nHost: localhost\r\nX-Padding: " + b"x" * 50 * MIB, 431),
    "TLS": (b"\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03" + bytes(500), 400),
    "text": (b"Dear API,\r\nwhat is this?\r\n\r\n", 400),
    "bytes in a path": (b"GET /\xff\xfe HTTP/1.1\r\nHost: localhost\r\n\r\n", 400),
    "NUL in a path": (b"GET /task/%00/status HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n", 400),
    "NUL in a header": (b"GET /livez HTTP/1.1\r\nHost: localhost\r\nX-User-ID: a\x00b\r\n\r\n", 400),
    "chunks that are none": (
        b"POST /classify/async HTTP/1.1\r\nHost: localhost\r\nX-User-ID: a\r\nContent-Type: application/json\r\n"
        b"Transfer-Encoding: chunked\r\n\r\nnot a length\r\n",
        400,
    ),
}
MALFORMED_IDS = ["00000000-0000-4000-8000-000000000000", "not-a-uuid", "%ff%fe", "..%2f..", "*", "a" * 20_000]
SLOW_BODY = (
    b"POST /classify/async HTTP/1.1\r\nHost: localhost\r\nX-User-ID: slow\r\n"
    b"Content-Type: multipart/form-data; boundary=b\r\nContent-Length: 99999\r\n\r\n--b\r\n"
)


@pytest.fixture(scope="module", autouse=True)
def memory_stays_bounded(application: Application) -> Iterator[None]:
    with application.memory_within(200 * MIB, API):
        yield


@pytest.fixture(autouse=True)
def nothing_is_accepted(application: Application) -> Iterator[None]:
    before = application.metric(API, "scans_accepted_total")
    yield
    assert application.metric(API, "scans_accepted_total") == before, "the invalid request created a scan"


def assert_problem(response: RawResponse, status: int) -> None:
    assert response.status == status, response
    assert response.media_type == "application/problem+json"
    assert response.document["status"] == status
    assert response.document["title"]
    sentence = response.document["detail"]
    assert len(sentence.split()) > 3, "the error message is not a full sentence"


def to_raw_response(response: httpx.Response) -> RawResponse:
    return RawResponse(response.status_code, response.headers["content-type"], response.json())


@pytest.mark.parametrize("mistake", MISTAKES)
def test_invalid_request_gets_problem_document(mistake: str, scans: Scans) -> None:
    request, status = MISTAKES[mistake]
    assert_problem(to_raw_response(scans.http.post("/classify/async", **request)), status)


@pytest.mark.parametrize("path", BAD_FILES, ids=[path.name for path in BAD_FILES])
def test_bad_file_gets_a_problem_document(path: Path, scans: Scans) -> None:
    response = scans.http.post("/classify/async", **image(path.read_bytes(), path.name))
    assert_problem(to_raw_response(response), STATUS_OF_BAD_FILES[path.name])


@pytest.mark.parametrize("call", ["status", "events"])
@pytest.mark.parametrize("task_id", MALFORMED_IDS, ids=lambda task_id: task_id[:20])
def test_unknown_task_id_gets_problem_document(task_id: str, call: str, scans: Scans) -> None:
    assert_problem(to_raw_response(scans.http.get(f"/task/{task_id}/{call}")), 404)


@pytest.mark.parametrize("sent", RAW)
def test_malformed_http_gets_problem_document(sent: str, scans: Scans) -> None:
    data, status = RAW[sent]
    with raw_connection(scans.http.base_url) as opened:
        opened.send(data)
        assert_problem(opened.answer(), status)
        assert opened.is_closed()


@pytest.mark.long
def test_slow_headers_time_out(scans: Scans) -> None:
    with raw_connection(scans.http.base_url) as opened:
        start = time.monotonic()
        opened.socket.settimeout(0.5)
        for byte in b"GET /livez HTTP/1.1\r\nHost: localhost\r\nX-Padding: " + b"x" * 1000:
            opened.send(bytes([byte]))
            try:
                assert_problem(opened.answer(), 408)
            except TimeoutError:
                continue
            break
        assert HEAD_SECONDS - 1 < time.monotonic() - start < HEAD_SECONDS + 2
        opened.socket.settimeout(5)
        assert opened.is_closed()


@pytest.mark.long
def test_stalled_body_times_out(scans: Scans) -> None:
    with raw_connection(scans.http.base_url) as opened:
        opened.send(SLOW_BODY)
        opened.socket.settimeout(BODY_SECONDS + 10)
        assert_problem(opened.answer(), 408)


@pytest.mark.parametrize("wish", ["bytes=5-1", "bytes=99999999-", "bytes=0-1,3-4"])
def test_range_header_is_ignored(scans: Scans, wish: str) -> None:
    assert scans.http.get("/web/page.js", headers={"Range": wish}).status_code == 200


@pytest.mark.long
def test_slow_bodies_do_not_block_other_clients(scans: Scans) -> None:
    with ExitStack() as slow_ones:
        for _ in range(100):
            slow_ones.enter_context(raw_connection(scans.http.base_url)).send(SLOW_BODY)
        assert scans.http.get("/livez").elapsed.total_seconds() < 1
        request, status = MISTAKES["unknown field in a form"]
        response = scans.http.post("/classify/async", **request)
        assert_problem(to_raw_response(response), status)
        assert response.elapsed.total_seconds() < 2
