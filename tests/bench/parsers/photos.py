"""The shapes of photos. The main decoder prepares them, so its limits apply."""

import os
import re
import struct
import zlib
from io import BytesIO

from PIL import Image

import app.photos.pictures  # noqa: F401 (registers the HEIF format)
from app.domain.problem import Problem
from app.photos.decoder import Decoder
from app.photos.pool import MAIN_LIMITS
from tests.bench.parsers.measuring import Subject, fill
from tests.bench.parsers.requests import PHOTO
from tests.common.clients import ROOT
from tests.common.processes import list_decoders, process_seconds
from tests.data.costly_photos import slow_jpeg, tall_png

ROOM = PHOTO - 100_000
DECODER = Decoder(MAIN_LIMITS)


def prepare(photo: bytes) -> str:
    assert len(photo) <= PHOTO
    try:
        DECODER.prepare(BytesIO(photo))
    except Problem as problem:
        return problem.cause or problem.name
    return "accepted"


def cpu_seconds() -> float:
    return sum(map(process_seconds, [os.getpid(), *list_decoders(os.getpid())]))


def encode(picture: Image.Image, format: str, **options: object) -> bytes:
    file = BytesIO()
    picture.save(file, format, **options)
    return file.getvalue()


def segment(kind: int, content: bytes = b"") -> bytes:
    return struct.pack(">BBH", 0xFF, kind, len(content) + 2) + content


def chunk(kind: bytes, content: bytes = b"") -> bytes:
    return struct.pack(">I", len(content)) + kind + content + struct.pack(">I", zlib.crc32(kind + content))


def jpeg_shapes(small: Image.Image) -> dict[str, bytes]:
    jpeg = encode(small, "JPEG")
    insertions = {
        "empty comments": segment(0xFE),
        "empty tables": segment(0xC4),
        "JFIF segments": segment(0xE0),
        "frames": segment(0xC0, b"\x08\0\x08\0\x08\x01" + b"\x01\x11\0" * 20_000),
        "fill bytes": b"\xff",
        "stray bytes": b"\0",
        "restart markers": b"\xff\xd0",
    }
    shapes = {f"a JPEG with {name}": jpeg[:20] + fill(data, ROOM) + jpeg[20:] for name, data in insertions.items()}
    for name, data in {"stray bytes": b"\0", "fill bytes": b"\xff", "empty tables": segment(0xC4)}.items():
        shapes[f"a truncated JPEG with {name}"] = jpeg[:20] + fill(data, ROOM) + jpeg[20:-12]
    for size in (20, 1000, 60_000):
        exif = fill(segment(0xE1, b"Exif\0\0" + bytes(size)), ROOM)
        shapes[f"a JPEG with a stray byte and EXIF segments of {size}"] = jpeg[:20] + b"\0" + exif + jpeg[20:]
    progressive = encode(Image.new("L", (8000, 8000)), "JPEG", progressive=True)
    head, first_scan, *_, partial_scan, _, last_scan = re.split(rb"(?=\xff\xda)", progressive[:-2])
    for count in (25, 2000):
        shapes[f"a large JPEG with {count} more scans"] = progressive[:-2] + last_scan * count + progressive[-2:]
        shapes[f"a truncated JPEG with {count} partial scans"] = head + first_scan + partial_scan * count
    shapes["a truncated JPEG with empty comments after a scan"] = (
        head + first_scan + fill(segment(0xFE), ROOM - len(first_scan))
    )
    return shapes


def other_shapes(small: Image.Image) -> dict[str, bytes]:
    png, gif, webp = (encode(small, format) for format in ("PNG", "GIF", "WEBP"))
    shapes = {
        f"a PNG with empty {kind.decode()} chunks": png[:33] + fill(chunk(kind), ROOM) + png[33:]
        for kind in (b"IDAT", b"PLTE", b"tEXt")
    }
    entries = b"".join(struct.pack("<HHII", tag, 5, 60_000, 8) for tag in range(65_535))
    exif = b"II*\0\x08\0\0\0\xff\xff" + entries
    shapes["a PNG whose EXIF entries overlap"] = png[:33] + chunk(b"eXIf", exif) + png[33:]
    start = gif.index(b",\0\0\0\0")
    insertions = {
        "stray bytes": fill(b"\0", ROOM),
        "a long comment": b"!\xfe" + fill(b"\xff" + b"a" * 255, ROOM) + b"\0",
        "a comment in tiny blocks": b"!\xfe" + fill(b"\1a", ROOM) + b"\0",
        "many comments": fill(b"!\xfe\1a\0", ROOM),
        "many extensions": fill(b"!\x01\1a\0", ROOM),
    }
    shapes |= {f"a GIF with {name}": gif[:start] + data + gif[start:] for name, data in insertions.items()}
    chunks = webp[12:] + fill(b"JUNK\0\0\0\0", ROOM)
    shapes["a WebP with empty chunks"] = b"RIFF" + struct.pack("<I", len(chunks) + 4) + b"WEBP" + chunks
    shapes["a TIFF whose entries overlap"] = exif
    shapes["a JPEG that repeats a scan"] = slow_jpeg()
    shapes["a PNG of one column"] = tall_png()
    bmp_head = struct.pack("<2sIIIIiiHHIIiiII", b"BM", 0, 0, 62, 40, 6000, 6000, 1, 8, 1, 0, 0, 0, 2, 0) + b"abc\0def\0"
    for name, data in {
        "runs of one pixel": b"\1\1",
        "short lines": b"\1\1\0\0",
        "empty lines": b"\0\0",
        "empty jumps": b"\0\2\0\0",
    }.items():
        shapes[f"a compressed BMP with {name}"] = bmp_head + fill(data, ROOM)
    for format in ("HEIF", "AVIF"):
        shapes[f"a {format} with empty boxes"] = encode(small, format) + fill(b"\0\0\0\x08free", ROOM)
        shapes[f"a {format} with item entries"] = encode(small, format) + fill(b"infe\2\0\0\0\0\0\0\0Exif", ROOM)
    return shapes


def photos() -> Subject:
    picture = Image.open(ROOT / "tests" / "data" / "pet-bottle.jpg")
    ordinary = {
        "a progressive JPEG of 48 megapixels": encode(
            picture.resize((8000, 6000)), "JPEG", progressive=True, quality=95
        ),
        "a PNG of 12 megapixels": encode(picture.resize((4000, 3000)), "PNG"),
        "a WebP of 24 megapixels": encode(picture.resize((6000, 4000)), "WEBP", method=0, quality=95),
        "a HEIC of 48 megapixels": encode(picture.resize((8000, 6000)), "HEIF", enc_params={"preset": "ultrafast"}),
    }
    small = picture.resize((16, 16))
    return Subject(prepare, cpu_seconds, ordinary, jpeg_shapes(small) | other_shapes(small))
