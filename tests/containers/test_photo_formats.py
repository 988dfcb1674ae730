"""Tests the photo decoders in the built image, whose build strips their native libraries."""

from pathlib import Path

import pytest
from PIL import Image

import app.photos.pictures  # noqa: F401 (registers the HEIF format)
from tests.common.clients import ModelControl, Scans


@pytest.mark.parametrize("suffix", ["heic", "avif", "webp", "tiff"])
def test_photo_is_decoded(scans: Scans, model: ModelControl, photo: Path, tmp_path: Path, suffix: str) -> None:
    converted = tmp_path / f"photo.{suffix}"
    with Image.open(photo) as picture:
        picture.save(converted)
    assert scans.finish(scans.submit(converted))["status"] == "completed"
