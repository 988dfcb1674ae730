"""Under concurrent maximum-size uploads, the API stays within its pod's memory limit and serves other clients."""

import io
import os
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path

import pytest
from PIL import Image

from tests.common.clients import Scans
from tests.common.processes import list_decoders
from tests.containers.support.application import API, Application
from tests.data.costly_photos import slow_jpeg, tall_png

pytestmark = pytest.mark.long

MEMORY_LIMIT_BYTES = 1024**3
PROBE_SECONDS = 5
TRIES = 50
"""Large photos are decoded one at a time, and a client that would wait too long is told to retry."""


def photo(mode: str, width: int, height: int, format: str, **options: object) -> bytes:
    file = io.BytesIO()
    Image.new(mode, (width, height)).save(file, format, **options)
    return file.getvalue()


def resident_bytes(pids: list[int]) -> int:
    """Returns an upper bound, because it counts the shared libraries once for each process."""
    pages = 0
    for pid in pids:
        with suppress(OSError):  # A decoder may have ended.
            pages += int(Path(f"/proc/{pid}/statm").read_text().split()[1])
    return pages * os.sysconf("SC_PAGESIZE")


@pytest.mark.usefixtures("model")
def test_concurrent_large_uploads_stay_within_memory_limit(scans: Scans, application: Application) -> None:
    photos = [
        photo("RGB", 5100, 5100, "WEBP", method=0),
        photo("RGBA", 6100, 6100, "AVIF", speed=10),
        photo("CMYK", 7400, 7400, "JPEG", progressive=True),
        photo("RGBA", 6700, 6700, "PNG", compress_level=1),
    ]

    def post(content: bytes) -> int:
        files = {"image": ("photo", content)}
        for _ in range(TRIES):
            response = scans.http.post("/classify/async", files=files, headers={"X-User-ID": "tester"}, timeout=120)
            if "retry-after" not in response.headers:
                break
            time.sleep(int(response.headers["retry-after"]))
        return response.status_code

    [api] = [pid for pid in application.processes(API) if list_decoders(pid)]
    restarts = application.restarts(API)
    peak = 0
    with ThreadPoolExecutor(10) as pool:
        posted = [pool.submit(post, content) for content in photos * 2]
        costly = [pool.submit(post, content) for content in (tall_png(), slow_jpeg())]
        while not all(future.done() for future in posted + costly):
            assert scans.http.get("/livez").elapsed.total_seconds() < PROBE_SECONDS
            peak = max(peak, resident_bytes([api, *list_decoders(api)]))
            time.sleep(0.05)
    assert [future.result() for future in posted] == [202] * 8
    assert 202 not in {future.result() for future in costly}
    assert MEMORY_LIMIT_BYTES / 3 < peak < MEMORY_LIMIT_BYTES
    assert application.restarts(API) == restarts
