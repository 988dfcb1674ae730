"""Tests the limits that keep a request cheap to parse. tests/bench/parsers measures their effect."""

import asyncio
from urllib.parse import quote

import httpx
import pytest

from tests.common.app.forms import PLAIN, part, png
from tests.common.app.server import RunningServer

IMAGE = "Content-Disposition: form-data; name=image"


@pytest.mark.parametrize(
    "url",
    [
        pytest.param("/features?" + "a&" * 100, id="parameters"),
        pytest.param("/features?a=" + "%41" * 2001, id="escapes in the query"),
        pytest.param("/items/" + "%41" * 2001, id="escapes in the path"),
        pytest.param("/web/" + "a/" * 100, id="segments"),
        pytest.param("/web/" + "a%2F" * 100, id="encoded segments"),
    ],
)
def test_url_that_is_expensive_to_decode_is_refused(api, url):
    response = api.client.get(url)
    assert (response.status_code, response.json()["type"]) == (414, "urn:eco2:problem:url-too-long")


@pytest.mark.parametrize(
    "url",
    [
        pytest.param(f"/items/lipstick?name={quote('🧴' * 100)}", id="longest name"),
        pytest.param(f"/?code={'aB3/' * 5000}&utm_campaign={quote('분리배출' * 100)}", id="sign-in and tracking"),
    ],
)
def test_long_ordinary_url_is_served(api, url):
    assert api.client.get(url).status_code == 200


def test_server_does_not_decode_a_path_that_will_be_refused():
    async def run():
        async with RunningServer() as serving, httpx.AsyncClient(base_url=serving.url, timeout=60) as http:
            for count in (2000, 2001):
                await http.get("/" + "%41" * count)
            return serving.app.scopes

    accepted, refused = asyncio.run(run())
    assert accepted["path"] == "/" + "A" * 2000
    assert (refused["path"], refused["query_string"].count(b"%")) == ("/", 2001)


@pytest.mark.parametrize(
    ("content_type", "head", "header"),
    [
        pytest.param(f'{PLAIN}; a="{";" * 100}', IMAGE, "Content-Type", id="parameters of the request"),
        pytest.param(f"{PLAIN}; a={'%' * 5000}", IMAGE, "Content-Type", id="length"),
        pytest.param(PLAIN, IMAGE + "; a=b" * 100, "Content-Disposition", id="parameters of a part"),
    ],
)
def test_form_header_that_is_expensive_to_parse_is_refused(api, content_type, head, header):
    response = api.post(content=part(head, png()) + b"--b--\r\n", headers={"Content-Type": content_type})
    assert response.status_code == 400
    assert f"The header {header} is too long" in response.json()["detail"]


@pytest.mark.parametrize(
    "head",
    [
        pytest.param(f"{IMAGE}; a*=b; a*0=c", id="continued and plain parameters"),
        pytest.param(f"{IMAGE}; filename*=utf-8''{quote('사' * 255)}", id="longest file name"),
        pytest.param('Content-Disposition: form-data; filename="a; name=b.png"; NAME = "image"', id="name comes last"),
        pytest.param('Content-Disposition: name="image"', id="no type"),
    ],
)
def test_unusual_form_header_is_accepted(api, head):
    response = api.post(content=part(head, png()) + b"--b--\r\n", headers={"Content-Type": PLAIN})
    assert response.status_code == 202, response.text


def test_form_whose_content_repeats_the_boundary_is_refused(api):
    body = part(IMAGE, png() + b"\r\n--b-x" * 2000) + b"--b--\r\n"
    response = api.post(content=body, headers={"Content-Type": PLAIN})
    assert (response.status_code, response.json()["detail"]) == (400, "The form repeats its boundary too often.")


@pytest.mark.parametrize(
    ("name", "status", "detail"),
    [("other", 422, "Unknown form field"), ("image", 400, "more than one field"), ("language", 400, "too many parts")],
)
def test_form_with_thousands_of_fields_is_refused_for_its_first_mistake(api, name, status, detail):
    body = part(f"Content-Disposition: form-data; name={name}", b"x") * 5000 + b"--b--\r\n"
    response = api.post(content=body, headers={"Content-Type": PLAIN})
    assert response.status_code == status
    assert detail in response.json()["detail"]


def test_json_error_lists_only_the_first_unknown_fields_and_every_known_one(api):
    document = {f"field{number}": 0 for number in range(1000)} | {"image_url": "https://example.com", "language": "fr"}
    locations = [error["location"] for error in api.post(json=document).json()["errors"]]
    assert locations == ["body.language", *(f"body.field{number}" for number in range(20))]
