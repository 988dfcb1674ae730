"""Clients that send too many requests, or never read, get their responses without affecting other clients."""

import asyncio
import io
import json
import time
import uuid
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path

import httpx
import pytest
from PIL import Image

from app.photos.pictures import LONGEST_SIDE, MIN_DECODED_SIDE
from app.state.record import Step, photo_key
from tests.common.clients import ROOT, Json, ModelControl, Scans, wait_for
from tests.common.raw_http import raw_connection
from tests.containers.support.application import API, Application
from tests.containers.support.fault_hooks import Point
from tests.containers.support.faults import Faults

pytestmark = pytest.mark.long

MIB = 1024 * 1024
POLLS = 3_000
POLLERS = 50
STREAMS = "scan_event_streams"
DEAF_READERS = 200
LISTENERS = 5
CONCURRENCY = 30
SIDEWAYS = ROOT / "tests" / "data" / "milk-carton-sideways-gps.jpg"
HELD_UP_SECONDS = 30.0


@pytest.fixture(scope="module", autouse=True)
def memory_stays_bounded(application: Application) -> Iterator[None]:
    with application.memory_within(200 * MIB, API):
        yield


async def poll(url: httpx.URL, path: str, times: int) -> list[bytes]:
    """Polls ``times`` times over one connection, and returns the status lines."""
    reader, writer = await asyncio.open_connection(url.host, url.port)
    lines = []
    for _ in range(times):
        writer.write(f"GET {path} HTTP/1.1\r\nHost: {url.host}\r\n\r\n".encode())
        head = await reader.readuntil(b"\r\n\r\n")
        await reader.readexactly(int(head.lower().split(b"content-length: ")[1].split()[0]))
        lines.append(head.split(b"\r\n")[0])
    writer.close()
    return lines


async def poll_concurrently(url: httpx.URL, path: str) -> list[bytes]:
    polled = await asyncio.gather(*(poll(url, path, POLLS // POLLERS) for _ in range(POLLERS)))
    return [line for lines in polled for line in lines]


def test_heavy_polling_does_not_block_other_clients(photo: Path, scans: Scans, model: ModelControl) -> None:
    task_id = scans.submit(photo)
    slowest = 0.0
    others = 0
    with ThreadPoolExecutor(1) as pool:
        polls = poll_concurrently(scans.http.base_url, f"/task/{task_id}/status")
        polling = pool.submit(asyncio.run, polls)
        all_began = time.monotonic()
        while not polling.done():
            start = time.monotonic()
            assert scans.post(photo, "other").status_code == 202
            slowest = max(slowest, time.monotonic() - start)
            others += 1
            time.sleep(0.1)
        all_seconds = time.monotonic() - all_began
    assert polling.result() == [b"HTTP/1.1 200 OK"] * POLLS
    assert others > 5, "too few requests overlapped with the polling"
    assert slowest < all_seconds / 2, "the polling blocked other requests"


def test_unread_streams_do_not_block_other_clients(scans: Scans, model: ModelControl, application: Application) -> None:
    with application.redis() as state, ExitStack() as deaf, ThreadPoolExecutor(LISTENERS) as pool:
        faults = Faults(scans, state)
        [task_id] = faults.pause_at(f"{Step.VISION}.{Point.BEGUN}")
        for _ in range(DEAF_READERS):
            opened = deaf.enter_context(raw_connection(scans.http.base_url, receive_bytes=2048))
            opened.send(f"GET /task/{task_id}/events HTTP/1.1\r\nHost: localhost\r\n\r\n".encode())
        listening = [pool.submit(scans.events, task_id) for _ in range(LISTENERS)]
        wait_for("the streams", lambda: application.metric(API, STREAMS) == DEAF_READERS + LISTENERS)
        faults.resume([task_id])
        start = time.monotonic()
        assert {future.result()[-1].data["status"] for future in listening} == {"completed"}
        assert time.monotonic() - start < HELD_UP_SECONDS
        wait_for("the end of streams that nobody reads", lambda: application.metric(API, STREAMS) == 0, 20)


async def post_concurrently(scans: Scans, body: Json, headers: dict[str, str]) -> list[httpx.Response]:
    async with httpx.AsyncClient(base_url=scans.http.base_url, timeout=30) as http:
        # Connect first, so that all requests arrive together.
        await asyncio.gather(*(http.get("/livez") for _ in range(CONCURRENCY)))
        posts = (http.post("/classify/async", json=body, headers=headers) for _ in range(CONCURRENCY))
        return await asyncio.gather(*posts)


def test_concurrent_idempotency_key_starts_one_scan(scans: Scans, model: ModelControl) -> None:
    marker = f"marker-{uuid.uuid4().hex}"
    body = {"image_url": "https://photos.example.com/can.jpg", "user_input": marker}
    headers = {"X-User-ID": "tester", "Idempotency-Key": marker}

    answers = asyncio.run(post_concurrently(scans, body, headers))

    assert [response.status_code for response in answers] == [202] * CONCURRENCY
    [task_id] = {response.json()["task_id"] for response in answers}
    repeated = scans.http.post("/classify/async", json=body, headers=headers)
    assert (repeated.status_code, repeated.json()["task_id"]) == (202, task_id)
    assert scans.finish(task_id)["status"] == "completed"
    called = model.read_counters()["counters"]["markers"][marker]
    assert set(called.values()) == {1}, f"the model was not called exactly once per step: {called}"


def test_idempotent_retry_overtakes_stalled_upload(scans: Scans, model: ModelControl) -> None:
    """This happens when a phone switches networks during an upload."""
    marker = f"marker-{uuid.uuid4().hex}"
    document = {"image_url": "https://photos.example.com/can.jpg", "user_input": marker}
    body = json.dumps(document).encode()
    head = (
        f"POST /classify/async HTTP/1.1\r\nHost: localhost\r\nX-User-ID: tester\r\nIdempotency-Key: {marker}\r\n"
        f"Content-Type: application/json\r\nContent-Length: {len(body)}\r\n\r\n"
    )
    with raw_connection(scans.http.base_url) as older:
        older.send(head.encode() + body[:-1])
        time.sleep(1)
        newer = scans.http.post(
            "/classify/async", json=document, headers={"X-User-ID": "tester", "Idempotency-Key": marker}
        )
        assert newer.status_code == 202, newer.text
        assert newer.elapsed.total_seconds() < HELD_UP_SECONDS
        older.send(body[-1:])
        response = older.answer()
        assert (response.status, response.document) == (202, newer.json())
    assert scans.finish(newer.json()["task_id"])["status"] == "completed"
    called = model.read_counters()["counters"]["markers"][marker]
    assert set(called.values()) == {1}, f"the model was not called exactly once per step: {called}"


def test_stored_photo_is_upright_without_gps_data(scans: Scans, model: ModelControl, application: Application) -> None:
    taken = Image.open(SIDEWAYS)
    assert taken.getexif(), "the test photo has no EXIF data"
    with model.set(vision_seconds=5.0):
        task_id = scans.submit(SIDEWAYS)
        stored = application.redis(binary=True).get(photo_key(task_id))
    kept = Image.open(io.BytesIO(stored))
    kept.load()
    assert kept.format == "JPEG"
    assert MIN_DECODED_SIDE <= max(kept.size) <= LONGEST_SIDE
    assert kept.height > kept.width, "the photo was not rotated upright"
    assert not kept.getexif()
    assert set(kept.info) <= {"jfif", "jfif_version", "jfif_unit", "jfif_density"}, "the photo still has metadata"
    for mark in (b"Exif", b"http://ns.adobe.com", b"GPS", b"ICC_PROFILE", b"Photoshop"):
        assert mark not in stored
    assert scans.finish(task_id)["status"] == "completed"
