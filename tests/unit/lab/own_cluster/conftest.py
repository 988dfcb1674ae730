import json
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import pytest
import yaml

from lab.own_cluster import setup, stack
from lab.own_cluster.subjects import tools
from lab.own_cluster.subprocesses import ProgramError


class Pulumi:
    """Stands for the CLI. A "ciphertext" is the secret, backwards."""

    def __init__(self) -> None:
        self.stacks: dict[str, list[dict[str, Any]]] = {}
        self.commands: list[tuple[str, ...]] = []
        self.passphrases: set[str] = set()
        self.refuses = ""

    def __call__(self, program: str, *words: str, stdin: str = "", **more: Any) -> str:
        self.commands.append(words)
        environment: Mapping[str, str] = more.get("environment") or {}
        self.passphrases |= {value for key, value in environment.items() if key.endswith("PASSPHRASE")}
        name = words[words.index("--stack") + 1] if "--stack" in words else ""
        if self.refuses in words:
            raise ProgramError(f"pulumi says: no {self.refuses}")
        match words:
            case ("version", *_):
                return "v3.250.0\n"
            case ("whoami", *_):
                return json.dumps({"user": "me", "url": "file://~"})
            case ("stack", "init", *_):
                self.stacks[name] = []
            case _ if name not in self.stacks:
                raise ProgramError("no stack", f"error: no stack named '{name}' found")
            case ("stack", "export", *_):
                return json.dumps({"version": 3, "deployment": {"resources": self.stacks[name]}})
            case ("config", "set", "--secret", key, *_):
                _edit(words, {key: {"secure": stdin[::-1]}})
            case ("config", "set-all", *_):
                _edit(words, dict(word.split("=", 2)[1:] for word in words if word.startswith("--plaintext=")))
        return ""


def _edit(words: tuple[str, ...], values: dict[str, Any]) -> None:
    file = Path(next(word for word in words if word.startswith("--config-file=")).partition("=")[2])
    content = yaml.load(file.read_text(), yaml.CSafeLoader) if file.exists() else {"config": {}}
    file.write_text(yaml.dump(content | {"config": content["config"] | values}, Dumper=yaml.CSafeDumper))


@pytest.fixture
def pulumi(monkeypatch: pytest.MonkeyPatch) -> Pulumi:
    cli = Pulumi()
    for module in (setup, stack, tools):
        monkeypatch.setattr(module, "call", cli)
    return cli
