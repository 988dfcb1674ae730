"""Tests the API when more photos arrive than it can decode at once."""

import asyncio
import sys
import threading
from collections.abc import AsyncIterator
from dataclasses import replace
from typing import Any

import httpx
import pytest

from app.api import shedding, uploads
from app.api.services import get_services
from app.photos.decoder import Decoder
from tests.common.app.fakes import Api

DECODERS = 2
HEADERS = {"X-User-ID": "u1", "Content-Type": "multipart/form-data; boundary=b"}


@pytest.fixture
def single_upload_slot(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(uploads, "_PHOTOS_MAX", 1)


@pytest.mark.usefixtures("single_upload_slot")
@pytest.mark.parametrize("limit", ["_WAITING_MAX", "WAIT_SECONDS"])
def test_overloaded_decoders_return_429(api: Api, monkeypatch: pytest.MonkeyPatch, limit: str) -> None:
    app: Any = api.client.app

    async def act() -> None:
        is_read = asyncio.Event()
        may_end = asyncio.Event()

        async def body() -> AsyncIterator[bytes]:
            is_read.set()
            await may_end.wait()
            yield b"--b--"

        async with httpx.AsyncClient(transport=httpx.ASGITransport(app), base_url="http://api") as http:
            first = asyncio.create_task(http.post("/classify/async", headers=HEADERS, content=body()))
            await is_read.wait()
            monkeypatch.setattr(shedding, limit, 0)
            second = await http.post("/classify/async", headers=HEADERS, content=b"--b--")
            assert (second.status_code, second.headers["retry-after"]) == (429, "2")
            may_end.set()
            assert (await first).status_code == 422

    asyncio.run(asyncio.wait_for(act(), 60))


def test_image_url_is_refused_if_nothing_downloads_it(api: Api) -> None:
    app: Any = api.client.app
    services = replace(app.dependency_overrides[get_services](), uploads=uploads.Uploads(accepts_urls=False))
    app.dependency_overrides[get_services] = lambda: services
    response = api.post(json={"image_url": "https://example.com/can.jpg"})
    assert response.status_code == 422
    assert "Upload the photo" in response.json()["detail"]


def test_decoder_that_cannot_start_gives_503_with_retry_after(api: Api, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(sys, "executable", "false")
    response = api.post(files={"image": ("photo.jpg", b"photo")})
    assert (response.status_code, response.headers["retry-after"]) == (503, "2")
    assert response.json()["type"].endswith("decoder-unavailable")


class SlowDecoders:
    """Fake decoders that block on each photo until the test releases them."""

    def __init__(self, http: httpx.AsyncClient) -> None:
        self._http = http
        self.begun = 0
        self.may_end = threading.Semaphore(0)

    def prepare(self, _: object) -> bytes:
        self.begun += 1
        assert self.may_end.acquire(timeout=60)
        return b"jpeg"

    def post(self) -> "asyncio.Task[httpx.Response]":
        files = {"image": ("photo.jpg", b"photo")}
        user = {"X-User-ID": "u1"}
        return asyncio.create_task(self._http.post("/classify/async", files=files, headers=user))

    async def until_begun(self, count: int) -> None:
        while self.begun < count:
            await asyncio.sleep(0.01)


@pytest.fixture
def decoders(api: Api, monkeypatch: pytest.MonkeyPatch) -> SlowDecoders:
    app: Any = api.client.app
    slow = SlowDecoders(httpx.AsyncClient(transport=httpx.ASGITransport(app), base_url="http://api"))
    monkeypatch.setattr(Decoder, "prepare_once", slow.prepare)
    return slow


@pytest.fixture
def short_wait(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(uploads, "WAIT_SECONDS", 0.05)


def test_waiting_photo_gets_429_while_decoders_stay_busy(short_wait: None, decoders: SlowDecoders) -> None:
    async def act() -> None:
        first = [decoders.post() for _ in range(DECODERS)]
        await decoders.until_begun(DECODERS)
        late = await decoders.post()
        assert (late.status_code, late.json()["cause"]) == (429, "photos-waiting")
        decoders.may_end.release(DECODERS)
        assert {response.status_code for response in await asyncio.gather(*first)} == {202}
        assert decoders.begun == DECODERS

    asyncio.run(asyncio.wait_for(act(), 60))


def test_uploads_are_rejected_only_during_decoder_backlog(
    decoders: SlowDecoders, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def act() -> None:
        posts = [decoders.post() for _ in range(DECODERS + 1)]
        await decoders.until_begun(DECODERS)
        await asyncio.sleep(0.1)
        monkeypatch.setattr(uploads, "_BACKLOG_THRESHOLD_SECONDS", 0)
        refused = await decoders.post()
        assert (refused.status_code, refused.headers["retry-after"]) == (429, "2")
        decoders.may_end.release(len(posts) + 1)
        assert {response.status_code for response in await asyncio.gather(*posts)} == {202}
        assert (await decoders.post()).status_code == 202

    asyncio.run(asyncio.wait_for(act(), 60))
