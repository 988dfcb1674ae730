"""Installs the package as users do: in a separate environment, outside this checkout."""

import os
import subprocess
from pathlib import Path

from eco2._engine.official_pulumi import LANGUAGE_HOST
from tests.common.clients import ROOT

UV = ROOT / ".venv" / "bin" / "uv"
_HOST = """#!/usr/bin/env -S python3 -u
from eco2._base.paths import prefer_own_packages

prefer_own_packages()

from lab.pulumi.language_host import main

main()
"""


def install_language_host(programs: Path) -> None:
    """Stands in for Pulumi's own Python host. It runs the lab's host from the environment on PATH."""
    host = programs / LANGUAGE_HOST
    host.write_text(_HOST)
    host.chmod(0o755)


class Package:
    """An activated environment with the command ``eco2``, and an empty folder to use it in."""

    def __init__(self, base_dir: Path, requirement: str | Path, python: str = "") -> None:
        self.folder = base_dir / "empty"
        self.programs = base_dir / "programs"
        self.folder.mkdir()
        self.programs.mkdir()
        (self.programs / "uv").symlink_to(UV)
        self._path = f"{self.programs}:{os.environ['PATH']}"
        self.environment = self._install(base_dir, requirement, python and f"--python={python}")

    def _install(self, base_dir: Path, requirement: str | Path, options: str) -> Path:
        environment = base_dir / "environment"
        self._path = f"{environment / 'bin'}:{self._path}"
        self.run_shell(f"uv venv --quiet {options} {environment}")
        self.run_shell(f"uv pip install --quiet --python={environment} '{requirement}'")
        return environment

    def run_shell(self, command: str, folder: str = ".", *, check: bool = True) -> subprocess.CompletedProcess[str]:
        """Run a command line as the user, in their folder."""
        result = subprocess.run(
            ["bash", "-c", command],
            cwd=self.folder / folder,
            env={**os.environ, "PATH": self._path, "PYTHONPATH": "", "UV_SYSTEM_CERTS": "true"},
            capture_output=True,
            text=True,
            check=False,
        )
        assert not check or result.returncode == 0, f"{command}\n{result.stdout}{result.stderr}"
        return result


class UvTool(Package):
    """The package after ``uv tool install``: the command is on PATH, but its environment is not."""

    def _install(self, base_dir: Path, requirement: str | Path, options: str) -> Path:
        folders = f"UV_TOOL_DIR={base_dir / 'tools'} UV_TOOL_BIN_DIR={self.programs}"
        self.run_shell(f"{folders} uv tool install --quiet {options} '{requirement}'")
        return base_dir / "tools" / "eco2-async"


def build_wheel(base_dir: Path, source: Path = ROOT) -> Path:
    subprocess.run([UV, "--quiet", "--system-certs", "build", "--wheel", f"--out-dir={base_dir}", source], check=True)
    [wheel] = base_dir.glob("*.whl")
    return wheel
