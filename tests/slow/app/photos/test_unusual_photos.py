"""Tests valid photos with far more parts or metadata than usual."""

import random
import zlib
from io import BytesIO

import pytest
from PIL import ExifTags, Image

from app.photos.pictures import prepare_photo
from tests.bench.parsers.photos import chunk, encode, segment

PICTURE = Image.new("RGB", (32, 16), "red")
JPEG, PNG, GIF = (encode(PICTURE, format) for format in ("JPEG", "PNG", "GIF"))
PROGRESSIVE = encode(Image.new("L", (2000, 2000)), "JPEG", progressive=True)
FRAME = GIF.index(b",\0\0\0\0")
MANY = 300_000


def prepared_size(photo):
    return Image.open(BytesIO(prepare_photo(BytesIO(photo)))).size


def turned():
    exif = Image.Exif()
    exif[ExifTags.Base.Orientation] = 6
    return exif.tobytes()


def with_repeated_scan(count):
    head, first, second, rest = PROGRESSIVE.split(b"\xff\xda", 3)
    return b"\xff\xda".join([head, first, *[second] * count, rest])


def in_tiny_chunks(picture):
    png = encode(picture, "PNG")
    pixels = zlib.compress(bytes((1 + picture.width) * picture.height), 0)
    return png[:33] + b"".join(chunk(b"IDAT", bytes([byte])) for byte in pixels) + chunk(b"IEND")


@pytest.mark.parametrize(
    ("photo", "size"),
    [
        pytest.param(JPEG[:20] + segment(0xFE) * MANY + JPEG[20:], (32, 16), id="JPEG segments"),
        pytest.param(in_tiny_chunks(Image.new("L", (400, 300))), (400, 300), id="PNG chunks"),
        pytest.param(GIF[:FRAME] + b"!\xfe\1a\0" * MANY + GIF[FRAME:], (32, 16), id="GIF blocks"),
        pytest.param(with_repeated_scan(20), (1000, 1000), id="more scans than encoders write"),
        pytest.param(PROGRESSIVE + b"ftypmp42" + b"\xff\xda" * 600, (1000, 1000), id="video that looks like scans"),
        pytest.param(JPEG[:20] + bytes(MANY) + segment(0xE1, turned()) + JPEG[20:], (16, 32), id="EXIF after padding"),
        pytest.param(GIF[:FRAME] + b"!\xfe" + (b"\xff" + bytes(255)) * 8000 + b"\0" + GIF[FRAME:], (32, 16), id="XMP"),
    ],
)
def test_unusual_photo_is_accepted(photo, size):
    assert prepared_size(photo) == size


def test_large_jpeg_that_ends_early_in_a_video_is_accepted():
    jpeg = encode(Image.new("RGB", (8160, 6120), "red"), "JPEG")
    video = random.Random(4).randbytes(5_000_000)  # Its first marker ends the picture, and many others look like scans.
    assert prepared_size(jpeg[:-40] + video) == (1020, 765)


@pytest.mark.parametrize("declare", [lambda length: length % 0x10000, lambda _: 0xFFFF], ids=["wrapped", "capped"])
@pytest.mark.parametrize("note_bytes", [64_000, 65_200, 65_500, 70_000, 200_000])
@pytest.mark.parametrize("seed", range(5))
def test_thumbnail_in_overflowed_exif_does_not_replace_photo(declare, note_bytes, seed):
    generator = random.Random(seed)
    thumbnail = encode(Image.frombytes("L", (160, 120), generator.randbytes(160 * 120)), "JPEG")
    exif = turned() + generator.randbytes(note_bytes) + thumbnail
    photo = encode(Image.new("RGB", (400, 300), "red"), "JPEG")
    assert prepared_size(photo[:2] + b"\xff\xe1" + declare(len(exif) + 2).to_bytes(2) + exif + photo[2:]) == (300, 400)


@pytest.mark.parametrize("exif", [b"", segment(0xE1, turned() + JPEG)], ids=["plain", "with a thumbnail"])
def test_larger_picture_after_padded_photo_is_ignored(exif):
    padded = JPEG[:2] + segment(0xE1, turned()) + bytes(9) + JPEG[2:]
    assert prepared_size(padded + PROGRESSIVE[:2] + exif + PROGRESSIVE[2:]) == (16, 32)
