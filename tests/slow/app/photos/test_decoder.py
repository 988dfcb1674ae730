"""Tests the decoder processes, with the kernel's limits and real photos."""

import os
import signal
import socket
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from io import BytesIO
from pathlib import Path

import pytest

from app.domain.problem import Problem
from app.photos._decoder import Decoder, Limits
from app.photos.pictures import prepare_photo
from app.photos.pool import MAIN_LIMITS, SPARE_LIMITS, DecoderPool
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
from app.photos._decoder import Decoder, Limits
from tests.data.costly_photos import slow_jpeg

idle, busy = (Decoder(Limits(600_000_000, 600)) for _ in range(2))
idle.start()
busy.prepare(BytesIO(slow_jpeg()))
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


@pytest.mark.parametrize(("number", "name"), [(signal.SIGKILL, "Killed"), (signal.SIGSEGV, "Segmentation fault")])
def test_crash_fails_only_its_photo(children, decoder, number, name):
    decoder.prepare(PHOTO)
    [child] = children()
    with ThreadPoolExecutor() as threads:
        decoding = threads.submit(decoder.prepare, BytesIO(slow_jpeg()))
        wait_until_decoding(child)
        os.kill(child, number)
    assert decoding.exception().cause == "damaged"
    assert name in decoding.exception().detail
    assert decoder.prepare(PHOTO) == PREPARED


def test_child_that_is_killed_while_idle_fails_no_photo(children, decoder):
    decoder.prepare(PHOTO)
    os.kill(*children(), signal.SIGKILL)
    assert decoder.prepare(PHOTO) == PREPARED


def test_failed_start_is_not_blamed_on_photo(decoder, monkeypatch):
    monkeypatch.setattr(sys, "executable", "/bin/false")
    with pytest.raises(RuntimeError, match="did not start"):
        decoder.prepare(PHOTO)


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
    assert isinstance(decoding.exception(), Problem)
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
