from io import BytesIO

import pytest
from PIL import Image

from app.photos.pictures import prepare_photo


def test_photo_is_encoded_on_a_python_without_memfd_create(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delattr("os.memfd_create", raising=False)
    file = BytesIO()
    Image.new("RGB", (3, 2)).save(file, "PNG")
    file.seek(0)
    with Image.open(BytesIO(prepare_photo(file))) as prepared:
        assert (prepared.format, prepared.size) == ("JPEG", (3, 2))
