"""Tests the parsing of versions and of the tags of images."""

import pytest

from eco2._routing.versions import Version, image_tag, parse_version

DIGEST = f"@sha256:{'1' * 64}"


@pytest.mark.parametrize(
    ("text", "parts", "version"),
    [
        ("4.2.1-management", 3, (4, 2, 1)),
        ("v1.33.2-eks-1", 2, (1, 33)),
        ("4.2-IV1", 2, (4, 2)),
        ("17-bookworm", 1, (17,)),
        ("4.2-1", 3, ()),
        ("1a2b3c4", 2, ()),
        ("latest", 1, ()),
        ("", 1, ()),
    ],
)
def test_version_is_read_from_the_start_of_a_text(text: str, parts: int, version: Version) -> None:
    assert parse_version(text, parts) == version


@pytest.mark.parametrize("name", ["redis", "registry.example:5000/redis"])
@pytest.mark.parametrize("digest", ["", DIGEST])
def test_image_tag_ignores_port_and_digest(name: str, digest: str) -> None:
    assert image_tag(f"{name}:8.0{digest}") == "8.0"
    assert image_tag(f"{name}{digest}") == ""
