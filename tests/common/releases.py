"""Reads the releases from the git history."""

import os
import subprocess
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest

from tests.common.clients import ROOT


@dataclass(frozen=True)
class Release:
    commit: str

    def __str__(self) -> str:
        return self.commit[:7]

    @cached_property
    def root(self) -> Path:
        """Returns a folder with the release's files. If the commit is missing, the test is skipped, or fails in CI."""
        archive = subprocess.run(["git", "archive", self.commit], cwd=ROOT, capture_output=True, check=False)
        if archive.returncode != 0:
            (pytest.fail if os.environ.get("CI") else pytest.skip)(
                f"This test needs the release {self} from git's history. In a shallow clone, run: git fetch "
                f"--unshallow. Git said: {archive.stderr.decode().strip()}"
            )
        subprocess.run(["tar", "--extract", "--directory", self._folder.name], input=archive.stdout, check=True)
        return Path(self._folder.name).resolve()

    @cached_property
    def _folder(self) -> TemporaryDirectory[str]:
        """Returns a temporary folder that is removed when the process exits."""
        return TemporaryDirectory(prefix=f"eco2-{self}-")


RELEASES = (
    Release("d33dcdddec93ea2256a7f388b50ea1e5fdff26a1"),
    Release("1ae7a18ad645776e6a8fe9f87b25c9ea5d21b8c6"),
    Release("b84ec183a3523f8389053d3711dd96355c8e8f68"),
    Release("5c7961f6d1f8e272787d49eb48b86ce8cb684734"),
    Release("fe5c5708914aa41ad619a92a69d22c8e43df9530"),
    Release("fe6e5cd79c074db1caf154b207b2c1b98bd2452e"),
    Release("76f7cb078d656d900ad108e1f44c41cd32f385ae"),
    Release("c132873b18558dae43d18df26f87c6bc60a13aca"),
    Release("330062b964ed55da7a90968dc3b7bba5cbc74cba"),
    Release("d12de3e0d95734bc880809fc47511a82b3b7b262"),
    Release("6028e3a4558e3080bca57f9ce96250bc49aacce8"),
    Release("6446a49dedf287386b431fce804a624a2b9b52d5"),
    Release("6285845735395fcf0d9220978ae70dcd40692371"),
    Release("faafdc42013c7aba592a57174ad0dbe695425156"),
)
"""The data of each of these must open."""
LAST_RELEASE = RELEASES[-1]
"""Programs that follow its manual must keep working."""
POSTGRES_FORMATS = {
    1: RELEASES[0],
    2: RELEASES[1],
    3: Release("7e2e1a62ad3ecf6a8205e43d6da1c73f01921c52"),
    4: RELEASES[2],
}
"""For each released database schema, by the number of its last migration, a commit that writes it."""


def read_upgrade_steps() -> str:
    """Returns what the changelog says under "Before you upgrade" and "Removed" since the last release."""
    unreleased = (ROOT / "CHANGELOG.md").read_text().partition(f"`{LAST_RELEASE}`")[0]
    sections = unreleased.split("\n### ")
    return "\n".join(section for section in sections if section.startswith(("Before you upgrade\n", "Removed\n")))
