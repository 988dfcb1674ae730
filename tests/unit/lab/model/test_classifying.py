import json
from pathlib import Path

import pytest

from lab.model.classifying import RECYCLABLE, RECYCLABLE_MIDDLES, classify_picture, classify_url

DATA = Path(__file__).parents[3] / "data"
PHOTOS: dict[str, str] = json.loads((DATA / "photos.json").read_text(encoding="utf-8"))


@pytest.mark.parametrize(("name", "middle"), PHOTOS.items(), ids=list(PHOTOS))
def test_sample_photo_is_classified_correctly(name: str, middle: str) -> None:
    assert classify_picture((DATA / name).read_bytes()) == (RECYCLABLE, middle)


def test_every_sample_photo_has_label() -> None:
    drawn = {path.name for path in DATA.glob("*.jpg")}
    assert drawn == {name for name in PHOTOS if "/" not in name}, "the top-level photos differ from the drawn ones"


@pytest.mark.parametrize(
    "name", ["empty.jpg", "text.jpg", "truncated.jpg", "start-only.jpg", "heic.jpg", "bomb.png", "no-pixels.png"]
)
def test_invalid_image_raises(name: str) -> None:
    with pytest.raises(ValueError):  # noqa: PT011 - each decoder has words of its own
        classify_picture((DATA / "bad" / name).read_bytes())


@pytest.mark.parametrize(
    ("address", "category"),
    [
        ("https://example.com/old-paper-box.jpg", (RECYCLABLE, "종이")),
        ("https://example.com/%EC%A2%85%EC%9D%B4.png", (RECYCLABLE, "종이")),
        ("https://example.com/milk-carton.webp", (RECYCLABLE, "종이팩")),
        ("https://example.com/sofa", ("대형폐기물", "대형폐기물")),
        ("https://example.com/unknown", ("미분류", "미분류")),
    ],
)
def test_url_is_classified_by_keywords(address: str, category: tuple[str, str]) -> None:
    assert classify_url(address) == category


def test_unknown_url_gets_stable_recyclable_category() -> None:
    major, middle = classify_url("https://example.com/7d0f.jpg")
    assert (major, middle) == classify_url("https://example.com/7d0f.jpg")
    assert major == RECYCLABLE
    assert middle in RECYCLABLE_MIDDLES
