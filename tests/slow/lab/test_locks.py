"""Tests `make lock` with the real uv and a package index in a folder."""

import zipfile
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest

from eco2._base.errors import CliError
from eco2._base.processes import run
from lab.lockfiles.__main__ import update_locks
from lab.lockfiles.files import Lock, list_locks, read_pins
from lab.lockfiles.resolving import Upgrade
from tests.common.clients import ROOT

FILE = "requirements.lock"


class Index:
    def __init__(self, folder):
        self.folder = folder

    def release(self, name, version, days_ago=None):
        project = self.folder / name
        project.mkdir(parents=True, exist_ok=True)
        wheel = project / f"{name}-{version}-py3-none-any.whl"
        with zipfile.ZipFile(wheel, "w") as archive:
            metadata = f"Metadata-Version: 2.1\nName: {name}\nVersion: {version}\n"
            archive.writestr(f"{name}-{version}.dist-info/METADATA", metadata)
        date = ""
        if days_ago is not None:
            date = f' data-upload-time="{(datetime.now(UTC) - timedelta(days=days_ago)).isoformat()}"'
        with (project / "index.html").open("a") as page:
            page.write(f'<a href="{wheel.name}"{date}>{wheel.name}</a>\n')


@pytest.fixture
def index(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("UV_DEFAULT_INDEX", (tmp_path / "index").as_uri())
    monkeypatch.setenv("UV_CACHE_DIR", str(tmp_path / "cache"))
    return Index(tmp_path / "index")


def lock(requirements, *upgraded, days=7):
    update_locks([Lock(FILE, requirements=requirements.split())], Upgrade(upgraded, timedelta(days=days)))
    return dict(read_pins(Path(FILE)))


@pytest.mark.parametrize(
    ("upgraded", "days", "expected"),
    [
        ((), 7, {"apple": "1", "pear": "1"}),
        (("all",), 7, {"apple": "2", "pear": "2"}),
        (("pear",), 7, {"apple": "1", "pear": "2"}),
        (("pear",), 0, {"apple": "1", "pear": "3"}),
    ],
)
def test_only_the_selected_packages_are_upgraded_to_old_enough_releases(index, upgraded, days, expected):
    for name in expected:
        index.release(name, "1", days_ago=100)
    lock("apple pear")
    for name in expected:
        index.release(name, "2", days_ago=8)
        index.release(name, "3", days_ago=6)
    assert lock("apple pear", *upgraded, days=days) == expected
    assert Path(FILE).read_text().count("--hash=sha256:") == 2


@pytest.mark.parametrize("upgraded", ["all", "apple", "pear"])
def test_upgrade_keeps_a_young_pin_and_skips_its_successor(index, upgraded):
    index.release("apple", "1", days_ago=100)
    index.release("apple", "2", days_ago=3)
    index.release("pear", "1", days_ago=100)
    lock("apple pear")
    index.release("apple", "3", days_ago=1)
    assert lock("apple pear", upgraded) == {"apple": "2", "pear": "1"}


def test_upgrade_follows_a_new_lower_bound_to_a_young_release(index):
    index.release("apple", "1", days_ago=100)
    lock("apple")
    index.release("apple", "2", days_ago=1)
    assert lock("apple>=2", "all") == {"apple": "2"}


def test_upgrade_says_when_the_index_has_no_dates(index, capsys):
    index.release("apple", "1")
    lock("apple")
    index.release("apple", "2")
    assert lock("apple", "all") == {"apple": "2"}
    output = capsys.readouterr().out
    assert "gives no dates" in output
    assert "apple 1 -> 2" in output


def test_package_without_dates_does_not_lift_the_limit_for_the_others(index):
    index.release("apple", "1")
    index.release("pear", "1", days_ago=100)
    lock("apple pear")
    index.release("apple", "2")
    index.release("pear", "2", days_ago=1)
    assert lock("apple pear", "all") == {"apple": "2", "pear": "1"}


@pytest.mark.parametrize(
    ("requirements", "upgraded", "message"),
    [("apple", "appel", "no lock file has the package appel"), ("apple>=9", "all", "No solution")],
)
def test_failure_leaves_the_file_unchanged(index, requirements, upgraded, message):
    index.release("apple", "1", days_ago=100)
    lock("apple")
    before = Path(FILE).read_text()
    with pytest.raises(CliError, match=message):
        lock(requirements, upgraded)
    assert Path(FILE).read_text() == before


def test_every_python_lock_file_is_listed(monkeypatch):
    monkeypatch.chdir(ROOT)
    found = run(["git", "ls-files", "*.lock", "examples/*/requirements.txt"]).split()
    assert {lock.path for lock in list_locks()} == set(found) - {"lab/kafka/jars.lock"}
