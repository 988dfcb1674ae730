"""Tests the download of the weights, with a small checkpoint on a local model hub."""

import hashlib
import random
import re
from concurrent.futures import ThreadPoolExecutor
from http.server import BaseHTTPRequestHandler
from types import SimpleNamespace

import pytest

from app.builtin_model import weights
from tests.common.servers import LocalServer, QuietServer

CHECKPOINT_BYTES = random.Random(0).randbytes(1000)
KEPT_BYTES = CHECKPOINT_BYTES[:100] + CHECKPOINT_BYTES[600:]


class FakeModelHub(LocalServer):
    """A model hub that drops each connection after ``at_once`` bytes, and fails after ``in_all`` bytes in total."""

    def __init__(self):
        self.content = CHECKPOINT_BYTES
        self.sent = 0
        self.at_once = 1000
        self.in_all = 10_000
        self.ignores_ranges = False
        self.errors = []
        """The status and the Retry-After header of each of the next responses."""
        hub = self

        class Handler(BaseHTTPRequestHandler):
            def do_GET(self):
                if hub.errors:
                    status, retry_after = hub.errors.pop(0)
                    self.send_response(status)
                    self.send_header("Retry-After", retry_after)
                    return self.end_headers()
                if hub.sent >= hub.in_all:
                    return self.send_error(503)
                if self.path != "/cdn":
                    self.send_response(302)
                    self.send_header("Location", "/cdn")
                    return self.end_headers()
                first, last = map(int, re.findall(r"\d+", self.headers["Range"]))
                part = hub.content if hub.ignores_ranges else hub.content[first : last + 1]
                self.send_response(200 if hub.ignores_ranges else 206)
                self.send_header("Content-Length", str(len(part)))
                self.end_headers()
                hub.sent += len(part[: hub.at_once])
                self.wfile.write(part[: hub.at_once])

        self.server = QuietServer(("127.0.0.1", 0), Handler)


@pytest.fixture(autouse=True)
def pauses(monkeypatch):
    recorded = []
    monkeypatch.setattr(weights, "time", SimpleNamespace(sleep=recorded.append))
    return recorded


@pytest.fixture
def hub(monkeypatch):
    with FakeModelHub() as started:
        monkeypatch.setattr(weights, "_RANGES", (range(100), range(600, 1000)))
        monkeypatch.setattr(weights, "_SHA256", hashlib.sha256(KEPT_BYTES).hexdigest())
        monkeypatch.setattr(weights, "hf_hub_url", lambda *_, **__: f"http://127.0.0.1:{started.server.server_port}/")
        monkeypatch.setattr(weights.constants, "HF_HUB_DISABLE_TELEMETRY", True)
        yield started


def test_concurrent_callers_download_weights_once(hub, tmp_path):
    with ThreadPoolExecutor(3) as pool:
        assert {file.read_bytes() for file in pool.map(weights.ensure_weights, [tmp_path] * 6)} == {KEPT_BYTES}
    assert hub.sent == len(KEPT_BYTES)


@pytest.mark.parametrize("cut", [0, 70, 100, 240])
def test_failed_download_suggests_fixes_and_resumes(hub, tmp_path, cut):
    hub.at_once = 70
    hub.in_all = cut
    with pytest.raises(weights.WeightsMissing, match=r"^.*503.*MODEL_WEIGHTS.*MODEL_BASE_URL.*MODEL=stand-in$"):
        weights.ensure_weights(tmp_path)
    hub.in_all = 10_000
    assert weights.ensure_weights(tmp_path).read_bytes() == KEPT_BYTES
    assert hub.sent == len(KEPT_BYTES)


def test_download_honours_retry_after_up_to_a_minute(hub, tmp_path, pauses):
    hub.errors = [(429, "3"), (503, "86400"), (502, "Wed, 21 Oct 2099 07:28:00 GMT")]
    assert weights.ensure_weights(tmp_path).read_bytes() == KEPT_BYTES
    assert pauses == [3, 60, 4]


@pytest.mark.parametrize(("status", "retries"), [(429, 4), (403, 0), (404, 0)])
def test_persistent_error_ends_download(hub, tmp_path, pauses, status, retries):
    hub.errors = [(status, "1")] * 10
    with pytest.raises(weights.WeightsMissing, match=f"status {status}"):
        weights.ensure_weights(tmp_path)
    assert len(pauses) == retries


def test_download_resumes_from_mirror_without_range_support(hub, tmp_path):
    hub.ignores_ranges = True
    hub.at_once = 700
    with pytest.raises(weights.WeightsMissing, match="the download failed"):
        weights.ensure_weights(tmp_path)
    hub.at_once = 1000
    assert weights.ensure_weights(tmp_path).read_bytes() == KEPT_BYTES


@pytest.mark.parametrize("size", [1, 7, 100, 1000])
def test_range_is_cut_from_chunks_of_any_size(size):
    chunks = (CHECKPOINT_BYTES[start : start + size] for start in range(0, len(CHECKPOINT_BYTES), size))
    assert b"".join(weights.slice_chunks(range(150, 600), chunks)) == CHECKPOINT_BYTES[150:600]


def test_weights_with_wrong_checksum_are_discarded(hub, tmp_path):
    hub.content = CHECKPOINT_BYTES[::-1]
    with pytest.raises(weights.WeightsMissing, match="checksum"):
        weights.ensure_weights(tmp_path)
    hub.content = CHECKPOINT_BYTES
    assert weights.ensure_weights(tmp_path).read_bytes() == KEPT_BYTES


def test_damaged_file_is_fetched_again(hub, tmp_path):
    weights.ensure_weights(tmp_path).write_bytes(bytes(len(KEPT_BYTES)))
    assert weights.ensure_weights(tmp_path).read_bytes() == KEPT_BYTES


def test_local_checkpoint_needs_no_download(hub, tmp_path):
    checkpoint = tmp_path / weights.CHECKPOINT
    checkpoint.write_text("a pointer of Git LFS")
    with pytest.raises(weights.WeightsMissing, match="has 20 bytes instead of 1,000"):
        weights.ensure_weights(tmp_path, checkpoint)
    checkpoint.write_bytes(CHECKPOINT_BYTES)
    assert weights.ensure_weights(tmp_path, checkpoint).read_bytes() == KEPT_BYTES
    assert hub.sent == 0
