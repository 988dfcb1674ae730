"""A stack with a real state and no cluster: the Kubernetes plugin writes its objects to files."""

import json
import os
import shutil
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import yaml

from docs._generators.effects import COMPONENTS, SETTINGS
from eco2._base.paths import Checkout
from eco2._cli.preview.planning import ensure_pulumi_programs, scratch_checkout
from eco2._engine.workspace import Workspace
from tests.common.stacks import ROOT, read_config

Json = dict[str, Any]
EFFECTS = {**COMPONENTS, "settings": SETTINGS}
ONLY_WARN = "pulumi.ResourceHookOptions = partial(pulumi.ResourceHookOptions, ignore_errors=True)"
"""Makes one preview report all refusals. It would otherwise stop at the first."""
UP = "up --yes --skip-preview"
_ENGINE = {"PULUMI_DEBUG_COMMANDS": "true", "PULUMI_SKIP_CHECKPOINTS": "true"}
"""Enables the event log, and saves the state only at the end."""


@dataclass(frozen=True)
class Result:
    steps: list[Json]
    diagnostics: list[Json]
    violations: list[Json]


@dataclass(frozen=True)
class OfflineStack:
    folder: Path
    environment: dict[str, str]

    def run(self, command: str, program: str = "", *, root: Path = ROOT, fails: bool = False) -> Result:
        """Runs a program on the components in ``root``. It can use the names of change_cases.py."""
        (self.folder / "__main__.py").write_text(f"from change_cases import *\n{program}\n")
        log = self.folder / "events.json"
        self.pulumi(*command.split(), f"--event-log={log}", root=root, fails=fails)
        events = [json.loads(line) for line in log.read_text().splitlines()]
        return Result(
            steps=[event["resourcePreEvent"]["metadata"] for event in events if "resourcePreEvent" in event],
            diagnostics=[event["diagnosticEvent"] for event in events if "diagnosticEvent" in event],
            violations=[event["policyEvent"] for event in events if "policyEvent" in event],
        )

    def resources(self) -> list[Json]:
        return list(json.loads(self.pulumi("stack", "export"))["deployment"].get("resources", []))

    def pulumi(self, *words: str, root: Path = ROOT, fails: bool = False) -> str:
        done = subprocess.run(
            ["pulumi", *words, "--non-interactive", "--color=never"],
            cwd=self.folder,
            env={**os.environ, **self.environment, "PYTHONPATH": f"{root}:{self.folder}", "GOGC": "400"},
            capture_output=True,
            text=True,
            check=False,
        )
        errors = dict.fromkeys(text[:2000] for text in done.stdout.split("error: ")[1:])
        assert (done.returncode != 0) == fails, "\n\nerror: ".join(["", *errors]) + done.stderr
        return done.stdout


@contextmanager
def offline_stack(folder: Path, **environment: str) -> Iterator[OfflineStack]:
    config = {key: value for key, value in read_config("Pulumi.yaml").items() if key.startswith("kubernetes:")}
    config["kubernetes:renderYamlToDirectory"] = {"value": str(folder / "objects")}
    (folder / "Pulumi.yaml").write_text(yaml.safe_dump({"name": "eco2", "runtime": "python", "config": config}))
    shutil.copy(Path(__file__).with_name("change_cases.py"), folder)
    with scratch_checkout(Checkout(ROOT)) as place:
        workspace = Workspace(place, "dev", ensure_pulumi_programs(place))
        workspace.install_engine_and_plugins(["kubernetes"])
        stack = OfflineStack(folder, {**workspace.pulumi.environment, **_ENGINE, **environment})
        stack.pulumi("stack", "init", "dev", "--no-select")
        yield stack
