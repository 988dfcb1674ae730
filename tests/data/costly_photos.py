"""Creates small files that cost a decoder far more than their size and their pixels suggest."""

import struct
import zlib
from io import BytesIO

from PIL import Image

from tests.data.bad_photos import PNG_SIGNATURE, png_chunk

_JPEG_SCAN = b"\xff\xda"
_JPEG_END = b"\xff\xd9"


def tall_png(rows: int = 44_000_000) -> bytes:
    """Returns a valid PNG of one column. With the default height, Pillow needs over 1 GB for it."""
    header = struct.pack(">IIBBBBB", 1, rows, 8, 6, 0, 0, 0)
    chunks = {b"IHDR": header, b"IDAT": zlib.compress(bytes(5 * rows), 1), b"IEND": b""}
    return PNG_SIGNATURE + b"".join(png_chunk(kind, data) for kind, data in chunks.items())


def slow_jpeg(scans: int = 20_000) -> bytes:
    """Returns a progressive JPEG that repeats its last scan. By default, decoding it takes minutes."""
    file = BytesIO()
    Image.new("L", (4000, 4000)).save(file, "JPEG", progressive=True)
    start, marker, last_scan = file.getvalue().removesuffix(_JPEG_END).rpartition(_JPEG_SCAN)
    return start + (marker + last_scan) * scans + _JPEG_END
