"""Renders a stack's objects."""

import subprocess
from pathlib import Path

from eco2._base.paths import TOPOLOGY_OPERATOR_NEXT, Checkout
from infra.library.kubernetes.default_manifests import NEWEST_TOPOLOGY_OPERATOR
from infra.library.rabbitmq.versions import NEWEST_IMAGE
from lab.builder.substitutes import Substitutes
from tests.common.checkout import get_pristine_checkout
from tests.render.checkers import ROOT


def newest_versions() -> list[str]:
    """Returns the settings for the versions that setup gives a new stack. No image is pulled, so any digest will do."""
    return [
        f"rabbitmqImage={NEWEST_IMAGE}@sha256:{'0' * 64}",
        f"topologyOperatorVersion={NEWEST_TOPOLOGY_OPERATOR}",
        f"topologyOperatorManifest={Substitutes(Checkout(ROOT)).build_manifest(TOPOLOGY_OPERATOR_NEXT)}",
    ]


def render(stack: str, out: Path, *settings: str) -> subprocess.CompletedProcess[str]:
    """Renders prod with the versions that setup chooses, and dev with those of an older stack."""
    versions = newest_versions() if stack == "prod" else ["rabbitmqImage=rabbitmq:4.2.9-management"]
    return render_with_settings(stack, out, *versions, *settings)


def render_with_settings(stack: str, out: Path, *settings: str) -> subprocess.CompletedProcess[str]:
    command = ["make", "--no-print-directory", "render", f"STACK={stack}", f"OUT={out}", f"SET={' '.join(settings)}"]
    return subprocess.run(command, cwd=get_pristine_checkout(), capture_output=True, text=True, check=False)
