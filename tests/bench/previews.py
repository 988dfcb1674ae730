"""Measures the CPU time of `pulumi preview` with the policy pack, as a user runs it: without the lab's tuning."""

import ctypes
import os
import re
import resource
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

from eco2._base.paths import Checkout
from eco2._cli.preview.planning import (
    create_offline_workspace,
    policy_pack_options,
    scratch_checkout,
)
from eco2._engine.workspace import Workspace
from lab.pulumi.program import PLAIN_SDK
from tests.bench.record import OURS, Figure
from tests.common.clients import ROOT

PREVIEW = "pulumi preview with policies, CPU time"
CONFIG_MAPS = "empty ConfigMaps"
BASELINE = """
from pulumi_kubernetes.core.v1 import ConfigMap

for number in range({count}):
    ConfigMap(f"empty-{{number}}")
"""
PR_SET_CHILD_SUBREAPER = 36


def preview() -> Iterator[Figure]:
    """Previews the dev stack, and a program with the same number of resources that are all empty."""
    with scratch_checkout(Checkout(ROOT)) as place, tempfile.TemporaryDirectory() as folder:
        workspace = create_offline_workspace(place, "dev", {})
        baseline = Path(folder)
        # The lab disables the engine's logs with this file.
        (place.backend / "home" / "logs").unlink(missing_ok=True)
        ours, count = _measure(workspace, ROOT, f"--config-file={workspace.stack_file}")
        (baseline / "Pulumi.yaml").write_text("name: baseline\nruntime: python\n")
        (baseline / "__main__.py").write_text(BASELINE.format(count=count - 1))
        replace(workspace.pulumi, folder=baseline).run("stack", "init", "--no-select")
        empty, _ = _measure(workspace, baseline)
    yield Figure(PREVIEW, "s", {OURS: [ours], CONFIG_MAPS: [empty]}, note=f"{count} resources in dev")


def _measure(workspace: Workspace, project: Path, *options: str) -> tuple[float, int]:
    """Returns a preview's CPU seconds and its number of resources."""
    command = ["pulumi", "preview", "--non-interactive", *options, *policy_pack_options(workspace.checkout, "dev")]
    environment = {**os.environ, **workspace.pulumi.environment, PLAIN_SDK: "true"}
    counter = [sys.executable, "-m", __name__, str(project)]
    output = subprocess.check_output([*counter, *command], cwd=ROOT, env=environment, text=True)
    [count] = re.findall(r"\+ (\d+) to create", output)
    return float(output.split()[-1]), int(count)


def _print_cpu_seconds(folder: str, *command: str) -> None:
    """Runs a command, and adopts the plugins that it leaves behind, so that their CPU time counts too."""
    ctypes.CDLL(None).prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)
    subprocess.run(command, cwd=folder, check=True)
    with suppress(ChildProcessError):
        while True:
            os.wait()
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    sys.stdout.write(f"{usage.ru_utime + usage.ru_stime}\n")


if __name__ == "__main__":
    _print_cpu_seconds(*sys.argv[1:])
