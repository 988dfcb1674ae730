"""Somebody who types what the pages print."""

import shutil
import subprocess
from dataclasses import dataclass
from pathlib import Path

from lab.clients.shell import Shell
from tests.cluster.clients import Stack
from tests.common import manual
from tests.common.clients import ROOT


@dataclass(frozen=True)
class Reader:
    """Has a checkout of their own, where the stack's file is that of the deployed stack."""

    shell: Shell
    folder: Path

    def __call__(self, printed: str, *, check: bool = True, **values: str) -> str:
        """What a command says."""
        done = self.run(printed, **values)
        assert done.returncode == 0 or not check, f"{printed}: exit {done.returncode}\n{done.stdout}{done.stderr}"
        return done.stdout + done.stderr

    def run(self, printed: str, **values: str) -> subprocess.CompletedProcess[str]:
        return self.shell(*self.words(printed, **values), check=False, cwd=self.folder, timeout_seconds=900)

    def words(self, printed: str, **values: str) -> tuple[str, ...]:
        """A command as it is printed, with ``values`` for its words in capitals, in a shell that knows the functions
        which the pages define."""
        return ("bash", "-c", "\n".join([*manual.matching(manual.DEFINES), manual.filled_in(printed, values)]))


def reader_of(stack: Stack, folder: Path) -> Reader:
    """They say yes to whatever Pulumi asks."""
    for path in ROOT.iterdir():
        if path.name.startswith("Pulumi."):
            shutil.copy(path, folder)
        elif path.name not in (".git", ".lab"):
            (folder / path.name).symlink_to(path)
    shutil.copy(stack.config_file, folder / f"Pulumi.{stack.name}.yaml")
    return Reader(Shell({**stack.shell.environment, "PULUMI_SKIP_CONFIRMATIONS": "true"}), folder)
