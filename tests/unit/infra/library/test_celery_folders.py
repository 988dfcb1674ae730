"""Tests the program that copies an image's files into writable and shared folders."""

import os
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from infra.library.celery.processes import LAUNCHER


@pytest.fixture
def folder(tmp_path: Path) -> Path:
    (tmp_path / "app" / "static").mkdir(parents=True)
    (tmp_path / "app" / "설정 1.txt").write_text("from the image")
    return tmp_path / "app"


def fill(folder: Path, *options: str | Path) -> Path:
    """Runs the program, and returns the folder's copy."""
    volume = folder.parent / "volume"
    command = [sys.executable, "-I", "-S", LAUNCHER / "eco2_folders.py", *options, "--fill", volume, folder]
    subprocess.run(command, check=True)
    return volume / folder.relative_to("/")


def test_copy_is_writable_and_keeps_times_and_execute_bits(folder: Path) -> None:
    (folder / "run").touch(0o500)
    os.utime(folder / "run", (1000, 1000))
    copied = (fill(folder) / "run").stat()
    assert (copied.st_mode & 0o700, copied.st_mtime) == (0o700, 1000)


def test_existing_folder_is_not_filled_again(folder: Path) -> None:
    (fill(folder) / "설정 1.txt").unlink()
    assert os.listdir(fill(folder)) == ["static"]


def test_folder_that_the_image_lacks_starts_empty(folder: Path) -> None:
    assert not os.listdir(fill(folder.with_name("missing")))


def test_nested_folder_does_not_keep_its_parent_empty(folder: Path) -> None:
    copy = fill(folder, "--fill", folder.parent / "volume", folder / "static")
    assert (copy / "설정 1.txt").read_text() == "from the image"


def test_links_are_resolved_only_in_served_folders(folder: Path) -> None:
    links = {"link": folder / "설정 1.txt", "static/link": "../link", "static/cycle": ".", "static/broken": "missing"}
    for name, target in links.items():
        (folder / name).symlink_to(target)
    copy = fill(folder, "--served", folder / "static")
    assert [name for name in links if not (copy / name).is_symlink()] == ["static/link"]
    assert (copy / "static/link").read_text() == "from the image"


def test_pods_can_fill_a_volume_concurrently(folder: Path) -> None:
    with ThreadPoolExecutor(4) as pool:
        [copy] = set(pool.map(fill, [folder] * 4))
    assert sorted(os.listdir(copy)) == sorted(os.listdir(folder))
    assert os.listdir(copy.parent) == ["app"]
