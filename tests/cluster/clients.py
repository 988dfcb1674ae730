"""Clients for the deployed Pulumi stack and its pods' metrics."""

import json
import subprocess
from dataclasses import dataclass, replace
from functools import cached_property
from pathlib import Path

import httpx
import yaml

from infra.library.settings.cluster import LIBRARY_SETTINGS
from infra.library.settings.keys import declarations
from lab.clients.shell import Shell
from tests.common.clients import ROOT, Json

METRICS_PORT = 9000


def metrics(pod: Json) -> str:
    """Returns the Prometheus metrics of an application pod."""
    return httpx.get(f"http://{pod['status']['podIP']}:{METRICS_PORT}/metrics", timeout=5).text


def keep_library_settings(file: Path, *own: str) -> None:
    """Removes the settings of Eco²'s own stack from a copy of the lab's file, except those that begin with ``own``."""
    content = yaml.safe_load(file.read_text())
    unread = {f"eco2:{name}" for name in declarations().keys() - LIBRARY_SETTINGS if not name.startswith(own)}
    content["config"] = {key: value for key, value in content["config"].items() if key not in unread}
    file.write_text(yaml.safe_dump(content))


@dataclass(frozen=True)
class Stack:
    """The deployed stack: its name, its merged configuration file, and access to Pulumi.

    ``project`` is the program's folder. If it is not this checkout, the program is imported from that folder.
    """

    shell: Shell
    name: str
    config_file: Path
    project: Path = ROOT

    def pulumi(self, *arguments: str, check: bool = True) -> subprocess.CompletedProcess[str]:
        """Runs Pulumi. Like the lab, it saves the state only at the end."""
        return self.shell(
            *("env", f"PYTHONPATH={self.project}", "PULUMI_EXPERIMENTAL=true", "PULUMI_SKIP_CHECKPOINTS=true"),
            "pulumi",
            *arguments,
            f"--stack={self.name}",
            f"--config-file={self.config_file}",
            "--non-interactive",
            "--color=never",
            check=check,
            timeout_seconds=900,
            cwd=self.project,
        )

    def with_settings(self, config_file: Path, **settings: str) -> "Stack":
        """Returns the same stack with other settings, which take effect on ``update``."""
        content = yaml.safe_load(self.config_file.read_text())
        content["config"] |= {f"eco2:{key}": value for key, value in settings.items()}
        config_file.write_text(yaml.safe_dump(content))
        return replace(self, config_file=config_file)

    def update(self) -> None:
        self.pulumi("up", "--yes", "--skip-preview")

    def destroy(self) -> None:
        self.shell("pulumi", "state", "unprotect", "--all", "--yes", f"--stack={self.name}", cwd=self.project)
        self.pulumi("destroy", "--yes", "--skip-preview")

    @cached_property
    def outputs(self) -> Json:
        result = self.shell("pulumi", "stack", "output", f"--stack={self.name}", "--json", "--non-interactive")
        found: Json = json.loads(result.stdout)
        return found
