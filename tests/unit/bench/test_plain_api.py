"""Tests that the upload baseline does the same work on a photo as the API."""

from io import BytesIO

from PIL import Image

from app.photos.pictures import prepare_photo
from tests.bench.photo import photo
from tests.bench.plain_api import scale_photo


def test_baseline_and_api_produce_same_size_and_quality() -> None:
    baseline = Image.open(BytesIO(scale_photo(BytesIO(photo()))))
    product = Image.open(BytesIO(prepare_photo(BytesIO(photo()))))
    assert baseline.size == product.size
    assert baseline.quantization == product.quantization
