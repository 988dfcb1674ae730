"""Runs failing programs with the official launcher of the lab's Pulumi release, and with the locked SDK."""

import json
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from eco2._cli.preview import tracebacks
from tests.common.clients import ROOT

pytestmark = [
    pytest.mark.long,
    pytest.mark.skipif(not shutil.which("go"), reason="the launcher comes from a Go module"),
]


def launch(folder: Path, program: str) -> str:
    """Returns stderr. Without an engine, the SDK logs there."""
    download = ["go", "mod", "download", "-json", "github.com/pulumi/pulumi/sdk/v3"]
    module = json.loads(subprocess.check_output(download, cwd=ROOT / "lab" / "tools"))
    launcher = Path(module["Dir"], "python", "cmd", "pulumi-language-python-exec")
    (folder / "__main__.py").write_text(program)
    options = ["--project=shop", "--stack=dev", "--parallel=1", "--dry_run=true"]
    return subprocess.run([sys.executable, launcher, *options, folder], capture_output=True, text=True).stderr


def test_refused_argument_is_one_line(tmp_path: Path) -> None:
    [line] = launch(tmp_path, "import eco2\neco2.RabbitMQ('mq', replicas=0)").splitlines()
    assert "replicas" in line


def test_error_before_the_library_loads_is_found_on_stderr(tmp_path: Path) -> None:
    cause = tracebacks.shorten(launch(tmp_path, "import misspelt"))
    assert cause == f"{tmp_path.name}/__main__.py:1: ModuleNotFoundError: No module named 'misspelt'"
