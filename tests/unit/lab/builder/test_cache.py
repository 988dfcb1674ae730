import os
from pathlib import Path

import pytest

from eco2._base.cache import Cache, content_hash


@pytest.fixture
def tree(tmp_path: Path) -> Path:
    folder = tmp_path / "tree"
    folder.mkdir()
    (folder / "a").write_text("1")
    return folder


def test_changed_file_changes_the_hash(tree: Path) -> None:
    before = content_hash(tree)
    (tree / "a").write_text("2")
    assert content_hash(tree) != before, "the change did not change the hash"


def test_renamed_file_changes_the_hash(tree: Path) -> None:
    before = content_hash(tree)
    (tree / "a").rename(tree / "b")
    assert content_hash(tree) != before


def test_bytecode_does_not_change_the_hash(tree: Path) -> None:
    before = content_hash(tree)
    (tree / "__pycache__").mkdir()
    (tree / "__pycache__" / "a.pyc").write_text("x")
    assert content_hash(tree) == before, "an ignored file changed the hash"


def test_hash_separates_its_parts() -> None:
    assert content_hash("ab", "c") != content_hash("a", "bc")


def test_entry_is_built_once(tmp_path: Path) -> None:
    cache = Cache(tmp_path)
    built = []
    for _ in range(2):
        entry = cache.ensure("tools", "k", lambda directory: built.append(directory))
    assert entry == tmp_path / "tools" / "k"
    assert len(built) == 1


def test_concurrent_build_uses_first_result(tmp_path: Path) -> None:
    cache = Cache(tmp_path)

    def slower(directory: Path) -> None:
        (directory / "program").write_text("slower")
        cache.ensure("tools", "k", lambda other: (other / "program").write_text("quicker") and None)

    assert (cache.ensure("tools", "k", slower) / "program").read_text() == "quicker"
    assert list((tmp_path / "tmp").iterdir()) == []


def test_cleanup_removes_only_dead_builder_directories(tmp_path: Path) -> None:
    cache = Cache(tmp_path)
    left = tmp_path / "tmp" / "999999999-a"
    left.mkdir(parents=True)
    with cache.temporary_directory() as directory, cache.hold_build_lock():
        assert directory.is_dir(), "a running build's folder was deleted"
        assert not left.exists()


def test_failed_build_leaves_no_entry(tmp_path: Path) -> None:
    def fail(directory: Path) -> None:
        (directory / "half").write_text("x")
        raise RuntimeError("no")

    with pytest.raises(RuntimeError):
        Cache(tmp_path).ensure("tools", "k", fail)
    assert not (tmp_path / "tools" / "k").exists(), "a failed build stayed in the cache"
    assert list((tmp_path / "tmp").iterdir()) == []


def test_pruning_keeps_what_is_in_use_and_the_newest_others(tmp_path: Path) -> None:
    cache = Cache(tmp_path)
    for age, key in enumerate(["used", "new", "old", "older"]):
        cache.ensure("images", key, lambda directory: None)
        os.utime(cache.entry_path("images", key), (1000 - age, 1000 - age))
    cache.prune_entries("images", ["used"], newest=1)
    assert {entry.name for entry in (tmp_path / "images").iterdir()} == {"used", "new"}


def test_pruning_empty_cache_succeeds(tmp_path: Path) -> None:
    Cache(tmp_path).prune_entries("images", [], newest=1)
