"""Runs `eco2 check` on files."""

import io
import json
import re
from pathlib import Path
from typing import NamedTuple

import pytest

from eco2._base.paths import Checkout
from eco2._cli.main import parser

SECRET = "not-a-real-secret"


class Result(NamedTuple):
    code: int
    out: str
    err: str

    @property
    def findings(self) -> list[str]:
        """The level and the ID of each finding."""
        return [finding.partition(" ")[2] for finding in self.located]

    @property
    def located(self) -> list[str]:
        """The same, after the file and the line."""
        return [" ".join(found) for found in re.findall(r"(?m)^(\S+:\d+): (\w+): .* \[(.*)\]$", self.out)]


def write_files(files: dict[str, str | dict]) -> list[str]:
    """Writes a dict as JSON on one line, and returns the names."""
    for name, content in files.items():
        Path(name).parent.mkdir(parents=True, exist_ok=True)
        Path(name).write_text(content if isinstance(content, str) else json.dumps(content))
    return list(files)


@pytest.fixture
def check(monkeypatch, capsys, tmp_path: Path):
    """Runs `eco2 check -` in an empty folder, and ensures that it never prints ``SECRET``. None omits the dash."""
    monkeypatch.chdir(tmp_path)
    commands = parser()

    def run(content: bytes | str | dict | None, *options: str) -> Result:
        text = json.dumps(content, indent=1) if isinstance(content, dict) else content
        data = text.encode() if isinstance(text, str) else text or b""
        monkeypatch.setattr("sys.stdin", io.TextIOWrapper(io.BytesIO(data)))
        arguments = commands.parse_args(["check", *([] if content is None else ["-"]), *options])
        result = Result(arguments.run(Checkout.locate_current(), arguments), *capsys.readouterr())
        assert SECRET not in result.out + result.err
        return result

    return run
