"""A program that runs a worker whose waits take a second instead of up to a minute."""

import runpy
import sys
from unittest.mock import patch

if __name__ == "__main__":
    sys.argv = ["celery", "-A", "app", "worker"]
    with (
        patch.multiple("app.steps.running", _LONGEST_WAIT_SECONDS=1, _OUTAGE_SECONDS=1),
        patch.multiple("app.worker.absences", _REPORT_SECONDS=0.5, _HELD_SECONDS=1.5),
    ):
        runpy.run_module("celery", run_name="__main__", alter_sys=True)
