"""Tests that probes give a slow store time. tests/containers/test_store_probes.py runs their scripts."""

from typing import Any

import pytest

from tests.common.infra.store_alerts import database
from tests.common.recording import Recording


def seconds_until_failure(probe: dict[str, Any]) -> int:
    return int(probe["periodSeconds"] * probe["failureThreshold"])


@pytest.mark.parametrize("store", ["redis", "postgres"])
def test_slow_single_store_stays_in_service_and_is_not_restarted(store: str, each_stack: Recording) -> None:
    server, _ = each_stack.one("StatefulSet", store).spec["template"]["spec"]["containers"]
    startup, readiness, liveness = (server[f"{kind}Probe"] for kind in ("startup", "readiness", "liveness"))
    assert seconds_until_failure(readiness) >= 300
    assert seconds_until_failure(liveness) >= seconds_until_failure(startup)
    assert min(probe["timeoutSeconds"] for probe in (startup, readiness, liveness) if "exec" in probe) >= 10


def test_slow_postgres_primary_is_not_replaced_within_a_minute() -> None:
    readiness = database().one("Cluster", "db").spec["probes"]["readiness"]
    assert seconds_until_failure({"periodSeconds": 10} | readiness) >= 60
