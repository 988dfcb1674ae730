"""Traces are exported from the cluster.

All other dev tests run without a collector. tests/containers checks the content of the traces.
"""

import pytest

from lab.clients.rewards import RewardRows
from tests.common.clients import ModelControl, Scans, wait_for
from tests.common.collector import LAB, Collector
from tests.common.rewards import assert_granted, submit

pytestmark = pytest.mark.long

SENDERS = {"gateway", "scan-api", "scan-worker", "reward-worker", "character", "character-worker", "users-worker"}


def test_network_policies_allow_span_export(scans: Scans, rows: RewardRows, model: ModelControl) -> None:
    with Collector(*LAB) as collector:
        assert_granted(scans, submit(scans, rows, 1), 60)
        wait_for("spans of all services", lambda: {span.service for span in collector.spans} >= SENDERS)
