"""Tests that the decoders' limits leave room for each format's documented pixels, in its costliest usual forms."""

import math
import time
from contextlib import closing
from dataclasses import replace
from io import BytesIO

import pytest
from PIL import Image

from app.domain.problem import Problem
from app.photos.decoder import Decoder
from app.photos.pictures import prepare_photo
from app.photos.pool import MAIN_LIMITS, SPARE_LIMITS
from app.photos.refusals import LARGE
from tests.common.app.forms import encoded
from tests.common.platforms import linux_only

pytestmark = linux_only

AS_A_PHONE = {"enc_params": {"preset": "ultrafast"}, "tile_size": 512}


@pytest.fixture(scope="module")
def decoder():
    with closing(Decoder(MAIN_LIMITS)) as decoder:
        yield decoder


@pytest.mark.parametrize(
    ("format", "mode", "megapixels", "options"),
    [
        ("JPEG", "RGB", 75, {"progressive": True, "subsampling": 0}),
        ("JPEG", "CMYK", 56, {"progressive": True}),
        ("PNG", "RGBA", 45, {"compress_level": 1}),
        ("GIF", "P", 45, {"transparency": 0}),
        ("TIFF", "RGBA", 45, {"compression": "tiff_deflate", "strip_size": 10**9}),
        ("BMP", "1", 45, {}),
        ("WEBP", "RGBA", 26, {"method": 0}),
        ("HEIF", "RGB", 50.5, AS_A_PHONE),
        pytest.param("HEIF", "RGBA", 50.5, AS_A_PHONE, marks=pytest.mark.long),
        pytest.param("AVIF", "RGBA", 37, {"speed": 10}, marks=pytest.mark.long),
        ("AVIF", "RGB", 37, {"speed": 10}),
    ],
)
def test_photo_at_pixel_limit_is_accepted(decoder, format, mode, megapixels, options):
    side = math.isqrt(int(megapixels * 1_000_000)) // 2 * 2
    jpeg = decoder.prepare(encoded(Image.new(mode, (side, side)), format, **options))
    assert 768 <= Image.open(BytesIO(jpeg)).width <= 1024


def test_heic_of_a_50_megapixel_phone_is_accepted(decoder):
    jpeg = decoder.prepare(encoded(Image.new("RGB", (8192, 6144)), "HEIF", **AS_A_PHONE))
    assert Image.open(BytesIO(jpeg)).size == (1024, 768)


def test_photo_above_pixel_limit_is_refused(decoder):
    with pytest.raises(Problem) as refused:
        decoder.prepare(encoded(Image.new("1", (9000, 5001)), "PNG"))
    assert "45,009,000 pixels; the PNG limit is 45,000,000" in refused.value.detail


@pytest.mark.parametrize(("format", "options"), [("JPEG", {"progressive": True}), ("PNG", {}), ("HEIF", AS_A_PHONE)])
def test_phone_photo_fits_into_memory_of_spare_decoder(format, options):
    photo = encoded(Image.new("RGB", (4032, 3024)), format, **options)
    with closing(Decoder(replace(SPARE_LIMITS, cpu_seconds=MAIN_LIMITS.cpu_seconds))) as spare:
        assert Image.open(BytesIO(spare.prepare(photo))).width > 1000


def test_spare_decoder_finishes_heic_that_outlasts_its_usual_cpu_limit():
    """A limit that is too short for this machine stands for a slow core."""
    photo = encoded(Image.new("RGB", (4032, 3024)), "HEIF", **AS_A_PHONE)
    started = time.process_time()
    expected = prepare_photo(photo)
    limits = replace(SPARE_LIMITS, cpu_seconds=(time.process_time() - started) / 3)
    with closing(Decoder(limits)) as spare:
        assert spare.prepare_once(photo) == expected


def test_spare_decoder_declines_large_photo_by_its_header():
    with closing(Decoder(SPARE_LIMITS)) as spare, pytest.raises(Problem) as declined:
        spare.prepare(encoded(Image.new("1", (6000, 4000)), "PNG"))
    assert declined.value.cause == LARGE
