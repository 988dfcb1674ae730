"""Measures the CPU time of `pulumi preview` with the policy pack, as a user runs it: without the lab's tuning."""

import ctypes
import json
import os
import re
import resource
import subprocess
import sys
import tempfile
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import asdict, replace
from graphlib import TopologicalSorter
from pathlib import Path

from eco2._base.paths import Checkout
from eco2._cli.preview.planning import (
    create_offline_workspace,
    policy_pack_options,
    scratch_checkout,
)
from eco2._cli.render.command import preview_plan
from eco2._cli.render.plan import PlannedResource
from eco2._engine.workspace import Workspace
from lab.pulumi.program import PLAIN_SDK
from tests.bench.record import OURS, Figure, Goal
from tests.common.checkout import get_pristine_checkout
from tests.common.clients import ROOT

PREVIEW = "pulumi preview with policies, CPU time"
LITERALS = "literal values"
LITERAL_PROGRAM = Path(__file__).with_name("literal_program.py")
CONFIG_MAPS = "empty ConfigMaps"
BASELINE = """
from pulumi_kubernetes.core.v1 import ConfigMap

for number in range({count}):
    ConfigMap(f"empty-{{number}}")
"""
PR_SET_CHILD_SUBREAPER = 36


def preview() -> Iterator[Figure]:
    """Previews the dev stack, a program with the same resources as literal values, and one with as many empty ones."""
    with scratch_checkout(Checkout(get_pristine_checkout())) as place, tempfile.TemporaryDirectory() as folder:
        workspace = create_offline_workspace(place, "dev", {})
        resources = _serialize_in_order(preview_plan(workspace, {}))
        # The lab disables the engine's logs with this file.
        (place.backend / "home" / "logs").unlink(missing_ok=True)
        ours, count = _measure(workspace, place.root, f"--config-file={workspace.stack_file}")
        literal_files = {"__main__.py": LITERAL_PROGRAM.read_text(), "resources.json": resources}
        literal, literal_count = _measure_baseline(workspace, Path(folder, "literal"), literal_files)
        empty, _ = _measure_baseline(
            workspace, Path(folder, "empty"), {"__main__.py": BASELINE.format(count=count - 1)}
        )
    assert literal_count == count, f"the baseline has {literal_count} resources, and the stack has {count}"
    values = {OURS: [ours], LITERALS: [literal], CONFIG_MAPS: [empty]}
    yield Figure(PREVIEW, "s", values, Goal(rival=LITERALS, factor=1.15), note=f"{count} resources in dev")


def _serialize_in_order(plan: Sequence[PlannedResource]) -> str:
    """Returns the program's own resources as JSON, each after its parent and its dependencies."""
    own = {resource.urn: resource for resource in plan if not resource.type.startswith("pulumi:")}
    order = TopologicalSorter({urn: {*resource.needs, resource.parent} & own.keys() for urn, resource in own.items()})
    return json.dumps([asdict(own[urn]) for urn in order.static_order()], default=sorted)


def _measure_baseline(workspace: Workspace, project: Path, files: Mapping[str, str]) -> tuple[float, int]:
    project.mkdir()
    for name, text in {"Pulumi.yaml": f"name: {project.name}\nruntime: python\n", **files}.items():
        (project / name).write_text(text)
    replace(workspace.pulumi, folder=project).run("stack", "init", "--no-select")
    return _measure(workspace, project)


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
