"""Tests how a build of the application shares the cache with the lab's builds."""

from pathlib import Path

import pytest

from eco2._base.cache import APPLICATION_LOCK, Cache
from eco2._base.paths import Checkout, get_cache_root
from lab.builder.building import build_application_images
from lab.builder.dockerfiles import Buildah
from lab.builder.images import ImageBuilder


@pytest.fixture
def cache(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Cache:
    """Provides a cache with one outdated entry. Builds write empty archives, and waiting for a lock fails the test."""
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    monkeypatch.setattr(ImageBuilder, "_build_image", lambda _self, _image, folder: (folder / "image.tar").touch())
    monkeypatch.setattr(Buildah, "prune_images", lambda *_: None)
    monkeypatch.setattr("eco2._base.cache.say", pytest.fail)
    cache = Cache(get_cache_root())
    cache.entry_path("debian", "outdated").mkdir(parents=True)
    return cache


def test_application_builds_beside_the_lab_and_prunes_nothing(cache: Cache) -> None:
    with cache.hold_build_lock(), build_application_images(Checkout.locate_current()) as images:
        assert all(archive.is_file() for archive in images.node_archives().values())
    assert cache.entry_path("debian", "outdated").exists()


def test_pruning_waits_until_the_application_is_built(cache: Cache) -> None:
    with build_application_images(Checkout.locate_current()) as images:
        images.node_archives()
        images.prune_old_builds(other_lock=APPLICATION_LOCK)
        assert cache.entry_path("debian", "outdated").exists()
    assert not cache.entry_path("debian", "outdated").exists()
