"""Tests the requests that start a scan, from the client's side."""

import io
from typing import Any

import pytest
from PIL import Image
from redis.exceptions import ConnectionError, OutOfMemoryError

from app.state.record import idempotency_key
from app.state.scans import OutboxFull, TooManyOpenScans, TooManyScansPerDay, UserLimits
from tests.common.app.fakes import Api

ADDRESS = {"image_url": "https://example.com/can.jpg", "user_input": " 이건 뭔가요? "}


def photo(color: str = "red") -> dict[str, Any]:
    file = io.BytesIO()
    Image.new("RGB", (40, 40), color).save(file, "PNG")
    return {"files": {"image": ("photo.png", file.getvalue())}}


def multipart_form(content_type: str) -> dict[str, Any]:
    """Returns a form with a photo. ``content_type`` holds the parameters of its Content-Type header."""
    image = b'--b\r\nContent-Disposition: form-data; name=image; filename="a"\r\n\r\n' + photo()["files"]["image"][1]
    return {"content": image + b"\r\n--b--\r\n", "headers": {"Content-Type": f"multipart/form-data; {content_type}"}}


def assert_problem(response: Any, status: int) -> dict[str, Any]:
    assert response.status_code == status, response.text
    assert response.headers["content-type"] == "application/problem+json"
    document: dict[str, Any] = response.json()
    assert document["status"] == status
    assert document["type"].startswith("urn:eco2:problem:")
    assert document["detail"].endswith((".", "?")) or "errors" in document, "the detail is not a full sentence"
    return document


def test_photo_upload_returns_202(api: Api) -> None:
    response = api.post(**photo(), data={"user_input": "뚜껑은요?"})
    assert response.status_code == 202
    [(task_id, scan)] = api.scans.scans.items()
    status_url = f"/task/{task_id}/status"
    assert response.json() == {"task_id": task_id, "status_url": status_url, "events_url": f"/task/{task_id}/events"}
    assert response.headers["location"] == status_url
    assert (scan.user, scan.user_input, scan.image_url) == ("u1", "뚜껑은요?", None)
    assert Image.open(io.BytesIO(scan.photo or b"")).format == "JPEG"


def test_image_url_is_accepted_unchanged(api: Api) -> None:
    assert api.post(json=ADDRESS).status_code == 202
    [scan] = api.scans.scans.values()
    assert (scan.image_url, scan.user_input, scan.photo) == (ADDRESS["image_url"], "이건 뭔가요?", None)


@pytest.mark.parametrize(
    ("request_", "status"),
    [
        pytest.param({"headers": {"X-User-ID": ""}, "json": ADDRESS}, 400, id="empty user"),
        pytest.param({"headers": {"X-User-ID": "a b"}, "json": ADDRESS}, 400, id="user with a space"),
        pytest.param({"headers": {"X-User-ID": "a" * 256}, "json": ADDRESS}, 400, id="user too long"),
        pytest.param({"headers": {"Idempotency-Key": "a b"}, "json": ADDRESS}, 400, id="key with a space"),
        pytest.param({}, 415, id="nothing at all"),
        pytest.param({"content": b"\xff\xd8", "headers": {"Content-Type": "image/jpeg"}}, 415, id="a bare photo"),
        pytest.param({"content": b"{", "headers": {"Content-Type": "application/json"}}, 400, id="broken JSON"),
        pytest.param({"content": b"[" * 9999, "headers": {"Content-Type": "application/json"}}, 400, id="deep JSON"),
        pytest.param({"json": []}, 422, id="JSON without fields"),
        pytest.param({"json": {}}, 422, id="no address"),
        pytest.param({"json": ADDRESS | {"x": 1}}, 422, id="unknown JSON field"),
        pytest.param({"json": ADDRESS | {"user_input": "x" * 501}}, 422, id="text too long"),
        pytest.param({"json": {"image_url": "https://10.0.0.1/a.jpg"}}, 422, id="private address"),
        pytest.param({"json": ADDRESS | {"user_input": "x" * 20_000}}, 413, id="JSON too large"),
        pytest.param({"files": {"photo": ("a.jpg", b"x")}}, 422, id="photo in another field"),
        pytest.param({"files": {"image": (None, "x")}}, 415, id="text for a photo"),
        pytest.param({**photo(), "data": {"x": "1"}}, 422, id="unknown form field"),
        pytest.param({**photo(), "data": {"user_input": "x" * 501}}, 422, id="form text too long"),
        pytest.param({"files": [("image", ("a", b"x")), ("image", ("b", b"x"))]}, 400, id="two photos"),
        pytest.param({"files": {"image": ("a.jpg", b"")}}, 422, id="empty photo"),
        pytest.param({"files": {"image": ("a.jpg", b"text")}}, 415, id="text named .jpg"),
        pytest.param({"files": {"image": ("a.jpg", b"x" * 11_000_000)}}, 413, id="11 MB"),
        pytest.param(
            {"content": b"x", "headers": {"Content-Type": "multipart/form-data"}}, 400, id="form without a boundary"
        ),
        pytest.param(
            {"content": b"xy", "headers": {"Content-Type": "multipart/form-data; boundary=b"}}, 400, id="broken form"
        ),
        pytest.param(multipart_form("boundary=wrong"), 400, id="wrong boundary"),
    ],
)
def test_bad_request_returns_problem_and_creates_no_scan(api: Api, request_: dict[str, Any], status: int) -> None:
    assert_problem(api.post(**request_), status)
    assert not api.scans.scans


def test_missing_user_error_names_header(api: Api) -> None:
    document = assert_problem(api.client.post("/classify/async", json=ADDRESS), 400)
    assert document["errors"][0]["location"] == "header.X-User-ID"


@pytest.mark.parametrize(
    ("fault", "status"),
    [(ConnectionError(), 503), (OutOfMemoryError("OOM"), 429), (OutboxFull(), 429)],
)
def test_store_failure_returns_retry_after(api: Api, fault: Exception, status: int) -> None:
    api.scans.fault = fault
    response = api.post(json=ADDRESS)
    assert_problem(response, status)
    assert int(response.headers["retry-after"]) > 0


def test_nearly_full_store_returns_retry_after(api: Api) -> None:
    api.memory.is_full = True
    response = api.post(json=ADDRESS)
    assert_problem(response, 429)
    assert int(response.headers["retry-after"]) > 0


def test_idempotent_retry_returns_same_scan(api: Api) -> None:
    key = {"Idempotency-Key": "k1"}
    first = api.post(**photo(), headers=key)
    second = api.post(**photo(), headers=key)
    assert (second.status_code, second.json()) == (202, first.json())
    assert len(api.scans.scans) == 1, "the retry created a second scan"


@pytest.mark.parametrize("user", ["auth0|5f7c", "minji+eco2@example.com", "CN=민지,OU=앱", "x" * 255])
def test_user_id_accepts_provider_subject_formats(api: Api, user: str) -> None:
    assert api.post(json=ADDRESS, headers={"X-User-ID": user.encode()}).status_code == 202
    [scan] = api.scans.scans.values()
    assert scan.user == user


def test_idempotency_keys_do_not_collide_across_users() -> None:
    assert idempotency_key("a:b", "c") != idempotency_key("a", "b:c"), "the keys of different users collide"
    assert idempotency_key("old.user_1-2", "c") == "idempotency:old.user_1-2:c", "the format of stored keys changed"


def test_idempotency_key_is_scoped_to_user(api: Api) -> None:
    key = {"Idempotency-Key": "k1"}
    first = api.post(json=ADDRESS, headers=key)
    second = api.post(json=ADDRESS, headers=key | {"X-User-ID": "u2"})
    assert first.json()["task_id"] != second.json()["task_id"], "two users got the same scan"


@pytest.mark.parametrize("other", [photo("blue"), {"json": ADDRESS}])
def test_idempotency_key_reuse_with_other_body_is_rejected(api: Api, other: dict[str, Any]) -> None:
    key = {"Idempotency-Key": "k1"}
    api.post(**photo(), headers=key)
    assert_problem(api.post(**other, headers=key), 422)


@pytest.mark.parametrize("fault", [None, ConnectionError()])
def test_idempotency_key_is_reusable_after_failure(api: Api, fault: Exception | None) -> None:
    key = {"Idempotency-Key": "k1"}
    api.scans.fault = fault
    assert api.post(headers=key, **({"json": ADDRESS} if fault else {"json": {}})).status_code in (422, 503)
    api.scans.fault = None
    assert api.post(json=ADDRESS, headers=key).status_code == 202, "the failed request used up its idempotency key"


@pytest.mark.parametrize(
    ("refusal", "name", "limit", "seconds"),
    [(TooManyOpenScans(), "too-many-open-scans", 3, 5), (TooManyScansPerDay(7200), "too-many-scans-per-day", 40, 7200)],
)
def test_user_limit_response_names_limit_and_retry_after(
    api: Api, refusal: Exception, name: str, limit: int, seconds: int
) -> None:
    api.scans.limits = UserLimits(open_scans=3, scans_per_day=40)
    api.scans.fault = refusal
    response = api.post(**photo())
    problem = assert_problem(response, 429)
    assert (problem["type"], response.headers["retry-after"]) == (f"urn:eco2:problem:{name}", str(seconds))
    assert f"which is {limit}." in problem["detail"]


def test_user_limit_is_checked_before_decoding(api: Api) -> None:
    no_photo = {"image": ("a.jpg", b"text")}
    assert_problem(api.post(files=no_photo), 415)
    api.scans.limit_reached = TooManyOpenScans()
    assert_problem(api.post(files=no_photo), 429)
