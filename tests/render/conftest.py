"""Renders both stacks as `make render` does. This needs the engine, but no lab."""

import subprocess
from pathlib import Path

import pytest

from eco2._base.paths import TOPOLOGY_OPERATOR_NEXT, Checkout
from eco2._cli.setup.releases import NEWEST_TOPOLOGY_OPERATOR
from infra.library.rabbitmq.versions import NEWEST_IMAGE
from lab.builder.substitutes import Substitutes
from tests.render.checkers import ROOT

STACKS = ("dev", "prod")


def newest_versions() -> list[str]:
    """Returns the settings for the versions that setup gives a new stack. No image is pulled, so any digest will do."""
    return [
        f"rabbitmqImage={NEWEST_IMAGE}@sha256:{'0' * 64}",
        f"topologyOperatorVersion={NEWEST_TOPOLOGY_OPERATOR}",
        f"topologyOperatorManifest={Substitutes(Checkout(ROOT)).build_manifest(TOPOLOGY_OPERATOR_NEXT)}",
    ]


def render(stack: str, out: Path, *settings: str) -> subprocess.CompletedProcess[str]:
    """Renders prod with the versions that setup chooses, and dev with the defaults, which older stacks have."""
    if stack == "prod":
        settings = (*newest_versions(), *settings)
    command = ["make", "--no-print-directory", "render", f"STACK={stack}", f"OUT={out}", f"SET={' '.join(settings)}"]
    return subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False)


@pytest.fixture(scope="session")
def trees(tmp_path_factory: pytest.TempPathFactory) -> dict[str, Path]:
    """Returns the rendered directories by stack."""
    found = {stack: tmp_path_factory.mktemp("rendered") / stack for stack in STACKS}
    for stack, out in found.items():
        result = render(stack, out)
        assert result.returncode == 0, result.stdout + result.stderr
    return found


@pytest.fixture(params=STACKS)
def tree(request: pytest.FixtureRequest, trees: dict[str, Path]) -> Path:
    """Provides each stack's directory in turn."""
    return trees[request.param]
