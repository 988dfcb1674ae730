"""Tests which photo gets which decoder. The decoders are fakes that finish a photo when the test says so."""

import queue
import time
from concurrent.futures import Future, ThreadPoolExecutor
from io import BytesIO
from typing import NamedTuple

import pytest

from app.photos.decoder import DecodingFailed
from app.photos.pool import MAIN_LIMITS, DecoderPool, DecodersBusy
from app.photos.refusals import (
    LARGE,
    DecoderUnavailable,
    too_many_pixels_error,
    unsupported_format_error,
    unusable_image_error,
)
from tests.common.clients import wait_for

WAIT_SECONDS = 600
OVER_LIMIT = DecodingFailed(**vars(too_many_pixels_error("Over a limit")))


class Call(NamedTuple):
    decoder: str
    photo: bytes
    reply: Future


class Scene:
    def __init__(self, threads):
        self._threads = threads
        self.calls = queue.Queue()
        self.pool = DecoderPool(WAIT_SECONDS)

    def send(self, photo, client=None, waited_seconds=0):
        return self._threads.submit(self.pool.prepare, BytesIO(photo), client, time.monotonic() - waited_seconds)

    def expect(self, decoder, photo):
        """Waits for the next call of a decoder, and returns the future of its reply."""
        call = self.calls.get(timeout=30)
        assert (call.decoder, call.photo) == (decoder, photo)
        return call.reply


@pytest.fixture
def scene(monkeypatch):
    class FakeDecoder:
        def __init__(self, limits):
            self.name = "main" if limits == MAIN_LIMITS else "spare"

        def prepare(self, photo):
            call = Call(self.name, photo.getvalue(), Future())
            scene.calls.put(call)
            return call.reply.result(30)

        prepare_once = prepare

    monkeypatch.setattr("app.photos.pool.Decoder", FakeDecoder)
    with ThreadPoolExecutor(8) as threads:
        scene = Scene(threads)
        yield scene


@pytest.fixture
def main_reply(scene):
    """Occupies the main decoder until this future has a result."""
    scene.send(b"first", "one")
    reply = scene.expect("main", b"first")
    yield reply
    if not reply.done():
        reply.set_result(b"")


@pytest.mark.parametrize("problem", [OVER_LIMIT, DecoderUnavailable("killed")])
def test_failure_in_spare_decoder_is_retried_in_main_one(scene, main_reply, problem):
    second = scene.send(b"second")
    scene.expect("spare", b"second").set_exception(problem)
    main_reply.set_result(b"")
    scene.expect("main", b"second").set_result(b"jpeg")
    assert second.result(30) == b"jpeg"


def test_large_photo_does_not_hold_up_small_one_of_its_client(scene, main_reply):
    large = scene.send(b"large", "one")
    scene.expect("spare", b"large").set_exception(unusable_image_error(LARGE, "Declined."))
    scene.send(b"small", "one")
    scene.expect("spare", b"small").set_result(b"")
    main_reply.set_result(b"")
    scene.expect("main", b"large").set_result(b"jpeg")
    assert large.result(30) == b"jpeg"


@pytest.mark.parametrize("error", [OVER_LIMIT, DecoderUnavailable("killed")])
def test_failure_in_main_decoder_is_final(scene, error):
    first = scene.send(b"first")
    scene.expect("main", b"first").set_exception(error)
    assert first.exception(30) is error


@pytest.mark.usefixtures("main_reply")
@pytest.mark.parametrize("problem", [unsupported_format_error(), too_many_pixels_error("By its header")])
def test_certain_refusal_does_not_wait_for_main_decoder(scene, problem):
    second = scene.send(b"second")
    scene.expect("spare", b"second").set_exception(problem)
    assert second.exception(30) is problem


def test_costly_client_leaves_spare_decoder_to_others(scene, main_reply):
    scene.send(b"second", "one", waited_seconds=20)
    second_reply = scene.expect("spare", b"second")
    scene.send(b"third", "one", waited_seconds=10)
    wait_for("the third photo to wait", lambda: scene.pool.backlog_seconds() > 10)
    second_reply.set_exception(OVER_LIMIT)
    scene.send(b"ordinary", "another")
    scene.expect("spare", b"ordinary").set_result(b"")
    assert scene.pool.backlog_seconds() == 0, "the costly photos would make the API refuse all others"

    main_reply.set_result(b"")
    scene.expect("main", b"second").set_result(b"")
    scene.expect("main", b"third").set_result(b"")


@pytest.mark.usefixtures("main_reply")
def test_wait_ends_although_no_decoder_becomes_free(scene):
    scene.send(b"second")
    spare_reply = scene.expect("spare", b"second")
    late = scene.send(b"late", waited_seconds=WAIT_SECONDS - 0.05)
    assert isinstance(late.exception(30), DecodersBusy)
    spare_reply.set_result(b"")
    scene.send(b"next")
    scene.expect("spare", b"next").set_result(b"")
