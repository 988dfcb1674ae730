"""Simulates a reader who runs the commands printed in the docs."""

import shutil
import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path

from eco2._base.paths import FOLDER
from lab.clients.shell import Shell
from tests.cluster.clients import Stack
from tests.common import manual
from tests.common.clients import ROOT

_ECO2 = f'eco2() {{ {FOLDER}=$PWD {sys.executable} -m eco2 "$@"; }}'
"""Stands for the command that `make install` adds."""


@dataclass(frozen=True)
class DocsReader:
    """A reader with a separate checkout, which contains the deployed stack's configuration file."""

    shell: Shell
    folder: Path

    def __call__(self, printed: str, *, check: bool = True, **values: str) -> str:
        """Runs a command and returns its output."""
        result = self.run(printed, **values)
        assert result.returncode == 0 or not check, (
            f"{printed}: exit {result.returncode}\n{result.stdout}{result.stderr}"
        )
        return result.stdout + result.stderr

    def run(self, printed: str, **values: str) -> subprocess.CompletedProcess[str]:
        return self.shell(*self.words(printed, **values), check=False, cwd=self.folder, timeout_seconds=1500)

    def words(self, printed: str, **values: str) -> tuple[str, ...]:
        """Builds the command line for a printed command, with ``values`` for its uppercase placeholders."""
        command = manual.fill_placeholders(printed, {"STACK": self.shell.environment["PULUMI_STACK"], **values})
        context = [manual.SET_CONTEXT] if "kubectl " in command else []
        script = "\n".join([_ECO2, *context, command])
        return ("bash", "-c", manual.with_context(script))


def create_docs_reader(stack: Stack, folder: Path) -> DocsReader:
    """Creates a reader who confirms all of Pulumi's prompts."""
    for path in ROOT.iterdir():
        if path.name.startswith("Pulumi."):
            shutil.copy(path, folder)
        elif path.name not in (".git", ".lab"):
            (folder / path.name).symlink_to(path)
    shutil.copy(stack.config_file, folder / f"Pulumi.{stack.name}.yaml")
    return DocsReader(Shell({**stack.shell.environment, "PULUMI_SKIP_CONFIRMATIONS": "true"}), folder)
