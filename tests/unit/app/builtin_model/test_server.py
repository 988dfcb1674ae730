"""Tests the model service with scan-worker's real steps and client. Only the encoder is replaced."""

import asyncio
import threading
from concurrent.futures import ThreadPoolExecutor, as_completed
from dataclasses import replace
from io import BytesIO
from itertools import islice

import httpx
import pytest
from aiohttp import web

from app import clients
from app.builtin_model import admission
from app.builtin_model.recognition import Recognition
from app.builtin_model.server import create_app
from app.model_client.chat import ModelClient
from app.model_client.errors import Action
from app.photos.download import DownloadFailed
from app.photos.pictures import prepare_photo
from app.photos.refusals import DecoderUnavailable
from app.rules.advice import Guess
from app.settings import ImageDownloader
from app.state.record import Reason, Step
from app.steps.chain import classify_photo, write_answer
from app.steps.running import StepFailed, must_probe
from tests.common.advice import advice_for_item
from tests.common.app.fakes import STEP_INPUT

METAL = "재활용폐기물_금속류"
CANS = (Guess(item="drink-can", probability=0.45), Guess(item="beer-can", probability=0.4))
SEEN = {
    b"can": Recognition(METAL, "drink-can", CANS),
    b"some can": Recognition(METAL, None, CANS),
    b"cat": Recognition("미분류"),
    b"blur": Recognition(),
}


@pytest.fixture
def model_gate():
    """Returns an event that blocks the model while it is cleared."""
    event = threading.Event()
    event.set()
    return event


@pytest.fixture
def url(model_gate, monkeypatch):
    def recognise(photo):
        assert model_gate.wait(30)
        if photo == b"unlucky":
            raise DecoderUnavailable("the decoder process was interrupted (Killed)")
        return SEEN.get(photo) or prepare_photo(BytesIO(photo))

    async def download(url):
        name = url.rpartition("/")[2]
        if name.encode() not in SEEN:
            raise DownloadFailed("There is none.", may_pass=name == "later")
        return name.encode()

    async def start():
        runner = web.AppRunner(create_app(admission.Admission(recognise, 1)))
        await runner.setup()
        await web.TCPSite(runner, "127.0.0.1", 0).start()
        return runner

    monkeypatch.setattr(admission, "_UPLOADS_PER_THREAD", 3)
    monkeypatch.setattr(admission, "download_public_url", download)
    loop = asyncio.new_event_loop()
    runner = loop.run_until_complete(start())
    thread = threading.Thread(target=loop.run_forever)
    thread.start()
    yield f"http://127.0.0.1:{runner.addresses[0][1]}/v1"
    asyncio.run_coroutine_threadsafe(runner.cleanup(), loop).result()
    loop.call_soon_threadsafe(loop.stop)
    thread.join()
    loop.close()


@pytest.fixture
def scan(url, monkeypatch):
    """Yields a function that runs a scan. It returns the result and whether a rule applies, which a reward requires."""

    def run(photo=None, **others):
        given = replace(STEP_INPUT, photo=photo, **others)
        seen = classify_photo("id", given).output
        given = replace(given, outputs={Step.VISION: seen, Step.RULE: {"rule": None}})
        outcome = write_answer("id", given)
        return outcome.result, outcome.output["has_rules"]

    client = ModelClient(base_url=url, api_key="", timeout_seconds=60)
    # Several threads may call ``run``, so it must not patch anything itself.
    monkeypatch.setattr(clients, "models", lambda: clients.Models(client, "eyes", "mouth", ImageDownloader.MODEL))
    yield run
    client.close()


@pytest.mark.parametrize(
    ("given", "words", "has_rule"),
    [
        ({"photo": b"can"}, "음료캔", True),
        ({"image_url": "https://photos.example/can"}, "음료캔", True),
        ({"photo": b"can", "user_input": '"뚜껑"은요?'}, "언어 모델", True),
        ({"photo": b"cat"}, "버릴 물건이 없는", False),
        ({"photo": b"blur"}, "알려 드리기 어려워요", False),
    ],
)
def test_builtin_model_completes_scan(scan, given, words, has_rule):
    result, may_earn = scan(**given)
    assert words in result["answer"]
    assert may_earn == bool(result["disposal_steps"]) == has_rule


@pytest.mark.parametrize(("photo", "others"), [(b"can", ["beer-can"]), (b"some can", ["drink-can", "beer-can"])])
def test_guesses_reach_the_result_and_choose_its_steps(scan, photo, others):
    result, _ = scan(photo)
    assert [guess["item"] for guess in result["guesses"]] == others
    assert result["disposal_steps"] == advice_for_item("drink-can").disposal_steps


@pytest.mark.parametrize(
    ("given", "reason"),
    [
        ({"photo": b"<html>"}, Reason.MODEL_REJECTED),
        ({"image_url": "https://photos.example/gone"}, Reason.MODEL_REJECTED),
        ({"image_url": "https://photos.example/later"}, Reason.MODEL_UNAVAILABLE),
    ],
)
def test_bad_image_fails_only_its_scan(scan, given, reason):
    with pytest.raises(StepFailed) as failure:
        scan(**given)
    assert (failure.value.reason, failure.value.decision.delay_seconds) == (reason, 0)


def test_fault_of_decoder_makes_the_scan_wait(scan):
    with pytest.raises(StepFailed) as failure:
        scan(b"unlucky")
    assert (failure.value.reason, failure.value.decision.action) == (Reason.MODEL_UNAVAILABLE, Action.WAIT)


def test_refused_probe_lets_the_call_through(scan):
    token = must_probe.set(True)
    try:
        assert scan(b"can")[1]
    finally:
        must_probe.reset(token)


def test_crash_on_one_photo_is_no_outage(scan, monkeypatch):
    monkeypatch.setitem(SEEN, b"odd", Recognition(METAL, "no such item"))
    with pytest.raises(StepFailed, match="status 500") as failure:
        scan(b"odd")
    assert failure.value.decision.action is Action.RETRY


@pytest.mark.parametrize(("wait_seconds", "taken"), [(30, 3), (0.1, 1)], ids=["too many", "too long"])
def test_overloaded_model_returns_retry_after(scan, model_gate, monkeypatch, wait_seconds, taken):
    monkeypatch.setattr(admission, "_WAIT_SECONDS", wait_seconds)
    model_gate.clear()
    with ThreadPoolExecutor(8) as pool:
        ended = as_completed([pool.submit(scan, b"can") for _ in range(8)])
        assert {future.exception().decision.delay_seconds for future in islice(ended, 8 - taken)} == {15}
        model_gate.set()
        assert [future.result()[1] for future in ended] == [True] * taken
    assert scan(b"can")[1]


@pytest.mark.parametrize("body", [b"", b"\xff", b"[" * 5000, b'{"messages": [{"content": "hello"}]}'], ids=len)
def test_unsupported_request_lists_supported_schemas(url, body):
    response = httpx.post(f"{url}/chat/completions", content=body, timeout=60)
    assert response.status_code == 400
    assert "waste_classification" in response.json()["error"]["message"]
