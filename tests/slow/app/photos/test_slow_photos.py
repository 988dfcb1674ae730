"""Tests the limits that keep a crafted photo cheap to decode. tests/bench/parsers measures their effect."""

from io import BytesIO

import pytest
from PIL import ExifTags, Image

from app.domain.problem import Problem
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


@pytest.mark.parametrize(
    "photo",
    [
        pytest.param(JPEG[:20] + segment(0xFE) * MANY + JPEG[20:], id="JPEG segments"),
        pytest.param(JPEG[:20] + segment(0xE0, bytes(60_000)) * 20 + JPEG[20:], id="JPEG headers"),
        pytest.param(with_repeated_scan(600), id="JPEG scans"),
        pytest.param(PNG[:33] + chunk(b"tEXt") * MANY + PNG[33:], id="PNG chunks"),
        pytest.param(GIF[:FRAME] + b"!\xfe\1a\0" * MANY + GIF[FRAME:], id="GIF blocks"),
    ],
)
def test_photo_with_excessive_parts_is_refused_as_damaged(photo):
    with pytest.raises(Problem) as refused:
        prepared_size(photo)
    assert refused.value.cause == "damaged"


@pytest.mark.parametrize(
    ("photo", "size"),
    [
        pytest.param(with_repeated_scan(20), (1000, 1000), id="more scans than encoders write"),
        pytest.param(PROGRESSIVE + b"ftypmp42" + b"\xff\xda" * 600, (1000, 1000), id="video that looks like scans"),
        pytest.param(JPEG[:20] + bytes(MANY) + segment(0xE1, turned()) + JPEG[20:], (16, 32), id="EXIF after padding"),
        pytest.param(GIF[:FRAME] + b"!\xfe" + (b"\xff" + bytes(255)) * 8000 + b"\0" + GIF[FRAME:], (32, 16), id="XMP"),
    ],
)
def test_unusual_photo_is_accepted(photo, size):
    assert prepared_size(photo) == size
