"""The benchmark photo. Its longest side is 1,600 pixels, as when the web page sends it (app/web/photo.js)."""

import io
from functools import cache

from PIL import Image

from tests.common.clients import ROOT

SIDE = 1600
BYTES = 200_000
BOUNDARY = "bench"
FORM_TYPE = f"multipart/form-data; boundary={BOUNDARY}"
NOTE = f"a photo of {BYTES // 1000} kB and {SIDE:,} pixels"


@cache
def photo() -> bytes:
    """Returns a test photo, encoded at the quality that gives about the target size."""
    picture = Image.open(ROOT / "tests" / "data" / "pet-bottle.jpg")
    scale = SIDE / max(picture.size)
    picture = picture.resize((round(picture.width * scale), round(picture.height * scale)))
    for quality in range(60, 101):
        output = io.BytesIO()
        picture.save(output, "JPEG", quality=quality)
        if output.tell() >= BYTES:
            break
    return output.getvalue()


def form(picture: bytes) -> bytes:
    """Returns the body of a POST with this photo. Its content type is ``FORM_TYPE``."""
    head = f'--{BOUNDARY}\r\nContent-Disposition: form-data; name="image"; filename="photo.jpg"\r\n'
    return head.encode() + b"Content-Type: image/jpeg\r\n\r\n" + picture + f"\r\n--{BOUNDARY}--\r\n".encode()
