"""Tests the decoder processes, with the kernel's limits and real photos."""

import os
import resource
import signal
import socket
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from io import BytesIO
from pathlib import Path

import pytest
from PIL import Image

from app.domain.problem import Problem
from app.photos.decoder import Decoder, Limits
from app.photos.health import DecodingHealth
from app.photos.jpeg import JPEG
from app.photos.pictures import prepare_photo
from app.photos.pool import MAIN_LIMITS, SPARE_LIMITS, DecoderPool
from app.photos.refusals import DecoderUnavailable
from app.runtime.health import LoopHealth
from tests.common.app.forms import encoded
from tests.common.clients import ROOT, wait_for
from tests.common.platforms import linux_only
from tests.common.processes import list_decoders, process_seconds
from tests.data.costly_photos import slow_jpeg, tall_png

pytestmark = linux_only

PHOTO = BytesIO((ROOT / "tests" / "data" / "milk-carton-sideways-gps.jpg").read_bytes())
PREPARED = prepare_photo(PHOTO)
PATIENT = Limits(MAIN_LIMITS.memory_bytes, cpu_seconds=600)

PARENT = """
from io import BytesIO
from app.photos.decoder import Decoder, Limits
from tests.data.costly_photos import slow_jpeg

idle, busy = (Decoder(Limits(600_000_000, 600)) for _ in range(2))
idle.start()
busy.prepare(BytesIO(slow_jpeg()))
"""

SECRETIVE_PARENT = """
import ctypes, os, sys
from app.photos.decoder import Decoder, Limits

if len(sys.argv) == 1:
    # Give up root's capabilities (PR_CAPBSET_DROP), as a container does. Other users have none.
    for capability in range(64):
        ctypes.CDLL(None).prctl(24, ctypes.c_ulong(capability))
    os.execv(sys.executable, [*sys.orig_argv, "again"])
read = f"cat /proc/{os.getpid()}/environ >/dev/null && echo readable || echo denied"
os.system(read)
Decoder(Limits(600_000_000, 600)).start()
os.system(read)
"""


@pytest.fixture
def decoder(request):
    with closing(Decoder(getattr(request, "param", PATIENT))) as decoder:
        yield decoder


@pytest.fixture
def children():
    """Returns a function that lists this test's decoder processes."""
    earlier = set(list_decoders(os.getpid()))
    return lambda: [pid for pid in list_decoders(os.getpid()) if pid not in earlier]


def wait_until_decoding(pid):
    wait_for("the decoder to work on the photo", lambda: process_seconds(pid) > 1)


def has_ended(pid):
    try:
        return "\nState:\tZ" in Path(f"/proc/{pid}/status").read_text()
    except OSError:
        return True


def test_child_starts_with_first_photo_and_is_reused(children, decoder):
    assert children() == []
    assert decoder.prepare(PHOTO) == PREPARED
    [child] = children()
    with pytest.raises(Problem) as refused:
        decoder.prepare(BytesIO(b"no photo"))
    assert (refused.value.status, refused.value.name) == (415, "unsupported-image")
    assert decoder.prepare(PHOTO) == PREPARED
    assert children() == [child]


@pytest.mark.parametrize(
    ("decoder", "create_photo", "limit"),
    [
        pytest.param(MAIN_LIMITS, tall_png, "600 MB of memory", id="memory"),
        pytest.param(SPARE_LIMITS, slow_jpeg, "1.2 s of CPU time", id="CPU time"),
    ],
    indirect=["decoder"],
)
def test_exceeded_limit_fails_only_its_photo(children, decoder, create_photo, limit):
    decoder.prepare(PHOTO)
    [first] = children()
    with pytest.raises(Problem) as refused:
        decoder.prepare(BytesIO(create_photo()))
    assert (refused.value.status, refused.value.cause) == (422, "too-many-pixels")
    assert limit in refused.value.detail
    assert has_ended(first)
    assert decoder.prepare(PHOTO) == PREPARED


def test_avif_that_hides_its_pixels_is_refused(decoder):
    with pytest.raises(Problem, match="unusable-image"):
        decoder.prepare(BytesIO((ROOT / "tests" / "data" / "bad" / "hidden-pixels.avif").read_bytes()))


@pytest.mark.parametrize("decoder", [SPARE_LIMITS], indirect=True)
def test_cpu_limit_applies_to_each_photo_separately(children, decoder):
    decoder.prepare(PHOTO)
    [child] = children()
    while process_seconds(child) < 1.5 * SPARE_LIMITS.cpu_seconds:
        assert decoder.prepare(PHOTO) == PREPARED
    assert children() == [child]


def test_child_that_found_damage_gets_no_other_photo(children, decoder):
    decoder.start()
    [child] = children()
    with pytest.raises(Problem) as refused:
        decoder.prepare(BytesIO(PHOTO.getvalue()[:5000]))
    assert refused.value.cause == "damaged"
    assert has_ended(child)


def test_refused_videos_do_not_stay_in_child(children, decoder):
    decoder.prepare(PHOTO)
    [child] = children()
    for _ in range(60):
        with pytest.raises(Problem, match="unsupported-image"):
            decoder.prepare(BytesIO(b"\0\0\0\x18ftypmp42" + bytes(5_000_000)))
    assert children() == [child], "the child has grown"


def test_child_that_has_grown_is_replaced(children, decoder, monkeypatch):
    monkeypatch.setattr("app.photos.decoder._GROWTH_BYTES_MAX", 100_000)
    decoder.start()
    [child] = children()
    assert decoder.prepare(PHOTO) == PREPARED
    assert has_ended(child)


@pytest.mark.parametrize("format", ["PNG", "JPEG"])
def test_lack_of_memory_in_used_child_fails_no_photo(children, decoder, format):
    """A lower limit stands for memory that earlier files have left. libjpeg reports the lack as damage."""
    photo = encoded(Image.new("RGB", (5000, 5000)), format, progressive=True)
    decoder.prepare(PHOTO)
    [child] = children()
    resource.prlimit(child, resource.RLIMIT_DATA, (60_000_000, 60_000_000))
    assert decoder.prepare(photo).startswith(JPEG)
    assert has_ended(child)


def test_photo_is_damaged_only_after_a_second_crash(children, decoder):
    decoder.start()
    with ThreadPoolExecutor() as threads:
        decoding = threads.submit(decoder.prepare, BytesIO(slow_jpeg()))
        crashed = []
        for _ in range(2):
            [child] = wait_for("a new decoder", lambda: [pid for pid in children() if pid not in crashed])
            wait_until_decoding(child)
            os.kill(child, signal.SIGSEGV)
            crashed.append(child)
    assert decoding.exception().cause == "damaged"
    assert "Segmentation fault" in decoding.exception().detail
    assert decoder.prepare(PHOTO) == PREPARED


@pytest.mark.parametrize("number", [signal.SIGKILL, signal.SIGTERM, signal.SIGSTOP], ids=lambda number: number.name)
def test_signal_from_outside_is_not_blamed_on_photo(children, decoder, number):
    decoder.prepare(PHOTO)
    [child] = children()
    with ThreadPoolExecutor() as threads:
        decoding = threads.submit(decoder.prepare, BytesIO(slow_jpeg()))
        wait_until_decoding(child)
        os.kill(child, number)
    assert isinstance(decoding.exception(), DecoderUnavailable)
    assert has_ended(child)
    assert decoder.prepare(PHOTO) == PREPARED


@pytest.mark.parametrize("number", [signal.SIGKILL, signal.SIGSTOP], ids=lambda number: number.name)
def test_signal_to_idle_child_fails_no_photo(children, decoder, number):
    decoder.prepare(PHOTO)
    [child] = children()
    os.kill(child, number)
    assert decoder.prepare(BytesIO(PHOTO.getvalue() + bytes(5_000_000))) == PREPARED
    assert has_ended(child)


@pytest.mark.parametrize("script", ["exit 1", "exec sleep 600", "printf '\\0\\0\\0\\0'; exec sleep 600"])
def test_child_that_exits_or_hangs_is_not_blamed_on_photo(decoder, monkeypatch, tmp_path, script):
    program = tmp_path / "python"
    program.write_text(f"#!/bin/sh\n{script}\n")
    program.chmod(0o700)
    monkeypatch.setattr(sys, "executable", str(program))
    monkeypatch.setattr("app.photos.process._CHECK_MILLISECONDS", 20)
    with pytest.raises(DecoderUnavailable):
        decoder.prepare(BytesIO(bytes(5_000_000)))


@pytest.mark.parametrize("program", ["/bin/false", "/missing"])
def test_process_is_unready_while_decoder_cannot_start(children, monkeypatch, program):
    with closing(DecoderPool()) as pool:
        health = DecodingHealth(LoopHealth(clock=lambda: 0), pool)
        assert health.is_ready
        [child] = children()
        with monkeypatch.context() as broken:
            broken.setattr(sys, "executable", program)
            os.kill(child, signal.SIGKILL)
            wait_for("the probe to fail", lambda: not health.is_ready)
            assert health.is_alive
            assert "did not start" in health.complaint
        assert health.is_ready


def test_child_cannot_read_environment_of_parent():
    result = subprocess.run(
        [sys.executable, "-c", SECRETIVE_PARENT], cwd=ROOT, capture_output=True, text=True, check=True
    )
    assert result.stdout.split() == ["readable", "denied"]


def test_child_inherits_no_secrets_or_sockets(children, decoder, monkeypatch):
    monkeypatch.setenv("REDIS_PASSWORD", "secret")
    with socket.socket() as connection:
        connection.set_inheritable(True)
        decoder.prepare(PHOTO)
    [child] = children()
    assert b"secret" not in Path(f"/proc/{child}/environ").read_bytes()
    assert {os.readlink(file).partition(":")[0] for file in Path(f"/proc/{child}/fd").iterdir()} == {"pipe", os.devnull}


def test_child_has_lower_priority(children, decoder):
    decoder.prepare(PHOTO)
    assert os.getpriority(os.PRIO_PROCESS, *children()) == min(os.nice(0) + 10, 19)


def test_close_ends_busy_child_without_replacing_it(children, decoder):
    decoder.prepare(PHOTO)
    [child] = children()
    with ThreadPoolExecutor() as threads:
        decoding = threads.submit(decoder.prepare, BytesIO(slow_jpeg()))
        wait_until_decoding(child)
        decoder.close()
    assert isinstance(decoding.exception(), DecoderUnavailable)
    assert children() == []


def test_children_end_when_parent_is_killed():
    with subprocess.Popen([sys.executable, "-c", PARENT], cwd=ROOT) as parent:
        try:
            wait_for("a busy decoder", lambda: any(process_seconds(pid) > 1 for pid in list_decoders(parent.pid)))
            idle, busy = list_decoders(parent.pid)
        finally:
            parent.kill()
    wait_for("the decoders to end", lambda: has_ended(idle) and has_ended(busy))


def test_ordinary_photo_passes_while_costly_ones_are_decoded(children, monkeypatch):
    monkeypatch.setattr("app.photos.pool.MAIN_LIMITS", PATIENT)
    with ThreadPoolExecutor(3) as threads, closing(DecoderPool()) as pool:
        costly = [threads.submit(pool.prepare, BytesIO(slow_jpeg()), "one") for _ in range(3)]
        wait_for("both decoders to start", lambda: len(children()) == 2)
        assert pool.prepare(PHOTO, "another") == PREPARED
        assert not any(future.done() for future in costly)
