"""Builds the gateway's configuration."""

import os
import subprocess
import sys

from tests.common.clients import ROOT


def configuration(**settings: str) -> str:
    """Returns the gateway configuration that `make run` would generate."""
    result = subprocess.run(
        [sys.executable, "-m", "app.gateway"], cwd=ROOT, env=os.environ | settings, capture_output=True, check=True
    )
    return result.stdout.decode()
