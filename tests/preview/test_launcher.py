"""Runs programs with the official launcher of the lab's Pulumi release, and with the locked SDK."""

import json
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
from pulumi.runtime.proto import language_pb2 as language

from eco2._cli.preview import tracebacks
from tests.common.clients import ROOT

pytestmark = [
    pytest.mark.long,
    pytest.mark.skipif(not shutil.which("go"), reason="the launcher comes from a Go module"),
]


def run_launcher(folder: Path, entry_point: str) -> subprocess.CompletedProcess[str]:
    download = ["go", "mod", "download", "-json", "github.com/pulumi/pulumi/sdk/v3"]
    module = json.loads(subprocess.check_output(download, cwd=ROOT / "lab" / "tools"))
    launcher = Path(module["Dir"], "python", "cmd", "pulumi-language-python-exec")
    options = ["--project=shop", "--stack=dev", "--parallel=1", "--dry_run=true"]
    return subprocess.run([sys.executable, launcher, *options, entry_point], cwd=folder, capture_output=True, text=True)


def launch(folder: Path, program: str) -> str:
    """Returns stderr. Without an engine, the SDK logs there."""
    (folder / "__main__.py").write_text(program)
    return run_launcher(folder, str(folder)).stderr


@pytest.mark.parametrize(("entry_point", "code"), [(".", 0), ("__main__.py", 3)])
def test_lab_starts_and_ends_a_program_like_the_official_launcher(tmp_path: Path, entry_point: str, code: int) -> None:
    seen = "sys.argv, __file__, __name__, os.getcwd(), pulumi.get_stack(), pulumi.runtime.is_dry_run()"
    (tmp_path / "__main__.py").write_text(
        f"import os, sys, pulumi, infra.library.engine.checks\nprint({seen})\nsys.exit({code})"
    )
    info = language.ProgramInfo(root_directory=str(tmp_path), program_directory=str(tmp_path), entry_point=entry_point)
    request = language.RunRequest(project="shop", stack="dev", dryRun=True, pwd=str(tmp_path), info=info)
    command = [sys.executable, ROOT / "lab" / "pulumi" / "program.py", ""]
    own = subprocess.run(command, input=request.SerializeToString(), capture_output=True)
    official = run_launcher(tmp_path, entry_point)
    assert own.stdout.decode() == official.stdout != ""
    assert own.returncode == official.returncode == code


def test_refused_argument_is_one_line(tmp_path: Path) -> None:
    [line] = launch(tmp_path, "import eco2\neco2.RabbitMQ('mq', replicas=0)").splitlines()
    assert "replicas" in line


def test_error_before_the_library_loads_is_found_on_stderr(tmp_path: Path) -> None:
    cause = tracebacks.shorten(launch(tmp_path, "import misspelt"))
    assert cause == f"{tmp_path.name}/__main__.py:1: ModuleNotFoundError: No module named 'misspelt'"
