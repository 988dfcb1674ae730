"""Tests that a mistake in a word list stops the start, with the file and the entry."""

import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from tests.common.clients import ROOT


@pytest.mark.parametrize(
    ("file", "right", "wrong", "entry"),
    [
        ("item_search/words.toml", '"ablaze"', '"Ablaze"', "'Ablaze'"),
        ("item_search/words.toml", '"ablaze"', '"ablaze (now"', "'ablaze (now'"),
        ("item_search/words.toml", "\nswelling = ", "\nsweling = ", "'sweling'"),
        ("item_search/words.toml", '"ablaze"', "ablaze", "line"),
        ("item_search/effects.toml", 'when = ["asbestos"]', 'when = ["asbestus"]', "'asbestus'"),
        ("item_search/effects.toml", '"warning:cylinder"', '"warning:cilinder"', "'warning:cilinder'"),
        ("item_search/vocabulary.toml", '"kerosene", ', '"Kerosene", ', "'Kerosene'"),
        ("item_search/phrases.toml", "\nrat-poison = ", "\nrat-poisen = ", "'rat-poisen'"),
        ("item_search/phrases.toml", "naphtha", "Naphtha", "families.fuel"),
        ("conditions.toml", '["가스_남음"]', '["가스남음"]', "'가스남음'"),
    ],
)
def test_mistake_stops_the_import(tmp_path: Path, file: str, right: str, wrong: str, entry: str) -> None:
    shutil.copytree(ROOT / "app", tmp_path / "app")
    changed = tmp_path / "app/rules" / file
    changed.write_text(changed.read_text(encoding="utf-8").replace(right, wrong), encoding="utf-8")

    command = [sys.executable, "-c", "import app.rules.advice"]
    result = subprocess.run(command, cwd=tmp_path, capture_output=True, encoding="utf-8", check=False)

    assert result.returncode == 1
    error = result.stderr.rpartition("Error: ")[2]
    assert f"app/rules/{file}" in error
    assert entry in error
