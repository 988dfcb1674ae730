"""Runs the lab's commands, and chooses the settings of its stacks."""

import subprocess
import sys
from collections.abc import Collection

from lab.chaos.command import HIGH_AVAILABILITY
from tests.cluster.profiles import SETUP_OPERATOR
from tests.common.clients import ROOT
from tests.common.collector import SETTINGS as TRACING

LAB = [sys.executable, "-m", "eco2", "lab"]
GROWTH = "test_growth.py"
"""This file starts with one broker and leaves three."""
ALERTING = "test_alerting.py"
"""This file adds receivers to the stack in its own update, so the nodes need the Alertmanager image."""
MOVE = "test_move.py"
"""This file starts with single stores and leaves a stack with ``HIGH_AVAILABILITY``."""
OPERATOR_UPGRADE = "test_topology_operator.py"
"""This file starts with the default topology operator."""


def settings_for(stack: str, files: Collection[str], is_high: bool) -> dict[str, str]:
    """Returns the stack settings that the tests in these files need."""
    return {
        # Prod runs without tracing, so that both configurations are tested.
        **(TRACING if stack == "dev" else {}),
        **(SETUP_OPERATOR if stack == "prod" and OPERATOR_UPGRADE not in files else {}),
        **({"rabbitmqReplicas": "1"} if GROWTH in files else {}),
        **({"alertmanagerImage": "alertmanager"} if ALERTING in files else {}),
        **(HIGH_AVAILABILITY if is_high and MOVE not in files else {}),
    }


def run_lab(*words: str) -> None:
    subprocess.run([sys.executable, "-m", "eco2", "lab", *words], cwd=ROOT, check=True)
