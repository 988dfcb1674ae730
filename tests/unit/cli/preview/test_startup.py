"""Tests how the program's process is adapted when Pulumi's own launcher starts it."""

import os
import subprocess
import sys
from pathlib import Path

from eco2._cli.preview import injected
from eco2._cli.preview.injected.eco2_offline.protocol import Journal, Options


def launch(folder: Path, **options: str) -> Journal | None:
    launcher = folder / "pulumi-language-python-exec"
    launcher.write_text("import traceback\ntraceback.extract_stack()\n")
    journal = folder / "journal.json"
    variables = Options(journal=str(journal), plugins="", stand_in="", **options).to_variables()
    variables["PYTHONPATH"] = injected.__path__[0]
    subprocess.run([sys.executable, launcher], env=os.environ | variables, check=True)
    return Journal.read(journal)


def test_interpreter_that_rewrites_its_name_starts_once(tmp_path: Path) -> None:
    python = tmp_path / "python"
    python.write_text(f'#!/bin/sh\nmkdir {tmp_path}/started && exec {sys.executable} "$@"\n')
    python.chmod(0o755)
    assert launch(tmp_path, python=str(python))
    assert (tmp_path / "started").exists()


def test_launcher_in_the_repository_is_no_input_of_the_base(tmp_path: Path) -> None:
    journal = launch(tmp_path, working_tree=str(tmp_path), base=f"{tmp_path}-base")
    assert journal
    assert str(tmp_path) not in str([*journal.files, *journal.modules])


def test_package_that_is_already_imported_gets_its_modules_from_the_base(tmp_path: Path) -> None:
    sides = {side: str(tmp_path / side) for side in ("working_tree", "base")}
    for side, folder in sides.items():
        Path(folder, "early").mkdir(parents=True)
        Path(folder, "early/__init__.py").touch()
        Path(folder, "early/part.py").write_text(f"print({side!r})")
    variables = Options(journal="", plugins="", stand_in="", **sides).to_variables()
    code = f"import early, {injected.__name__}.eco2_offline.sources as s; s.import_from_base(); import early.part"
    output = subprocess.check_output(
        [sys.executable, "-c", code], cwd=sides["working_tree"], env=os.environ | variables, text=True
    )
    assert output == "base\n"
