"""Reads the commands of the changelog's "Before you upgrade", so that tests run them as printed and in order."""

import re
import sys
from collections.abc import Collection
from enum import StrEnum
from pathlib import Path

from tests.common.clients import ROOT
from tests.common.manual import fill_placeholders
from tests.common.package import UvTool
from tests.common.releases import LAST_RELEASE

_COMMAND = re.compile(r"(?m)^ *\$ (.+?)(?: +# (.*))?$")


class Case(StrEnum):
    """The comments that limit a command to some users."""

    CHECKOUT = "in a checkout"
    PACKAGE = "with the package"
    PROJECT = "in a project"
    CONTAINERS = "without a cluster"
    DEFAULT_IMAGES = "unless you chose these images"


IN_PROJECT = (Case.PACKAGE, Case.PROJECT)


class ReleasedTool(UvTool):
    """The last release's ``eco2`` command, installed with ``uv tool install``."""

    def __init__(self, base_dir: Path) -> None:
        base_dir.mkdir()
        super().__init__(base_dir, LAST_RELEASE.root, sys.executable)
        folders = f"UV_TOOL_DIR={self.environment.parent} UV_TOOL_BIN_DIR={self.programs}"
        self.exports = f"export PATH={self.programs}:$PATH {folders} UV_PYTHON={sys.executable}"
        """The shell command that puts this ``eco2`` first on PATH, and lets uv replace it."""


def read_list() -> str:
    """Returns the newest list that has commands. Right after a release, this is the list of that release."""
    sections = (ROOT / "CHANGELOG.md").read_text().split("### Before you upgrade")[1:]
    return next(filter(_COMMAND.search, (section.partition("\n#")[0] for section in sections)))


def list_commands(cases: Collection[Case], **values: str) -> list[str]:
    """Returns the commands for a user to whom these cases apply, with ``values`` for their placeholders."""
    printed = _COMMAND.findall(read_list())
    return [fill_placeholders(command, values) for command, case in printed if not case or Case(case) in cases]
