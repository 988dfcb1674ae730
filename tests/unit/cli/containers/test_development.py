"""Tests the parts of `make dev` that need no container engine."""

from pathlib import Path

import pytest

from eco2._base.errors import CliError
from eco2._base.paths import Checkout
from eco2._cli.containers.development import APPLIED_AT_START, StartInputs, run_from_working_tree
from tests.common.stacks import ROOT


def test_new_migration_is_reported_once_and_task_never(tmp_path: Path) -> None:
    migrations = tmp_path / "app" / "db" / "migrations"
    migrations.mkdir(parents=True)
    inputs = StartInputs(Checkout(tmp_path))
    (migrations / "m0005.py").touch()
    (tmp_path / "app" / "tasks.py").touch()
    assert inputs.find_changes() == ["app/db/migrations"]
    assert inputs.find_changes() == []


def test_file_replaced_with_same_content_is_not_reported(tmp_path: Path) -> None:
    file = tmp_path / ".env"
    file.write_text("A=1")
    inputs = StartInputs(Checkout(tmp_path))
    file.unlink()
    assert inputs.find_changes() == []
    file.write_text("A=1")
    assert inputs.find_changes() == []


def test_start_inputs_exist() -> None:
    assert not [name for name in APPLIED_AT_START if not (ROOT / name).exists()]


def test_installed_package_is_told_to_use_a_checkout(tmp_path: Path) -> None:
    with pytest.raises(CliError, match="Clone the repository"):
        run_from_working_tree(Checkout(tmp_path, called_in=tmp_path))
    assert not list(tmp_path.iterdir())
