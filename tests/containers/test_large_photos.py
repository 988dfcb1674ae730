"""Under concurrent maximum-size uploads, the API stays within its pod's memory limit and serves other clients."""

import io
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from PIL import Image

from tests.common.clients import Scans
from tests.containers.support.application import API, Application

pytestmark = pytest.mark.long

MIB = 1024 * 1024
DECODING_BYTES = 650 * MIB
"""The part of the API's 1 GiB memory limit that is available for photos."""
PROBE_SECONDS = 5
TRIES = 10
"""Photos are decoded one at a time, and a client that would wait too long is told to retry."""


def photo(mode: str, width: int, height: int, format: str, **options: object) -> bytes:
    file = io.BytesIO()
    Image.new(mode, (width, height)).save(file, format, **options)
    return file.getvalue()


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

    with application.memory_within(DECODING_BYTES, API), ThreadPoolExecutor(8) as pool:
        posted = [pool.submit(post, content) for content in photos * 2]
        while not all(future.done() for future in posted):
            assert scans.http.get("/livez").elapsed.total_seconds() < PROBE_SECONDS
            time.sleep(0.2)
    assert [future.result() for future in posted] == [202] * 8
