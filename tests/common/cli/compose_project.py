"""Loads the Compose files."""

import json
import os
import re
import subprocess
from functools import cache
from typing import Any

from tests.common import docker_compose
from tests.common.stacks import ROOT

FILES = {"official images": ["compose.yaml"], "Debian's": ["compose.yaml", "compose/debian.yaml"]}
PASSWORDS = re.findall(r"\$\{(\w*PASSWORD\w*)", (ROOT / "compose.yaml").read_text())


def config(*files: str, **variables: str) -> subprocess.CompletedProcess[str]:
    """Runs `docker compose config` for all profiles, ignoring this checkout's variables."""
    options = (f"--env-file={os.devnull}", "--profile=*", *(f"--file={file}" for file in files))
    command = [*docker_compose.command(), *options, "config", "--format=json"]
    environment = {name: os.environ[name] for name in ("PATH", "HOME") if name in os.environ} | variables
    return subprocess.run(command, cwd=ROOT, env=environment, capture_output=True, text=True, check=False)


@cache
def project(*files: str, **variables: str) -> dict[str, Any]:
    """Returns the project as Docker parses it. Each password is set to the name of its variable."""
    result = config(*files, **{name: name for name in PASSWORDS}, **variables)
    assert result.returncode == 0, result.stderr
    found: dict[str, Any] = json.loads(result.stdout)
    return found
