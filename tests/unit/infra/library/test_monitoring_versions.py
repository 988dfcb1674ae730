"""Tests that the operator is told the version of the image that a stack runs."""

from dataclasses import replace

import pytest

from infra.library.kubernetes.cluster import Images
from infra.library.monitoring.installation import Monitoring
from infra.library.monitoring.receivers import AlertReceivers
from tests.common.recording import record
from tests.common.stacks import PINNED, UNSET

DIGEST = f"@sha256:{'0' * 64}"


@pytest.mark.parametrize(
    ("image", "configured", "expected"),
    [
        (f"mirror:5000/program:v2.1.0{DIGEST}", "", ["v2.1.0", "v2.1.0"]),
        ("program:v2.1.0", "2.2.0", ["v2.2.0", "v2.2.0"]),
        (f"program{DIGEST}", "", ["v3.13.4", "v0.28.1"]),
        ("program:2026.10.1", "", ["v3.13.4", "v0.28.1"]),
    ],
)
def test_monitoring_version_follows_the_pinned_image(image: str, configured: str, expected: list[str]) -> None:
    cluster = replace(
        PINNED,
        images=Images(prometheus=image, alertmanager=image),
        prometheus_manifest=UNSET["prometheusOperatorManifest"],
        prometheus_sha256=UNSET["prometheusOperatorManifestSha256"],
        prometheus_version=configured,
        alertmanager_version=configured,
    )
    receivers = AlertReceivers(webhook_url="https://alerts.example/hook")
    recording = record(lambda: Monitoring("monitoring", cluster=cluster, receivers=receivers))
    assert [recording.one(kind, kind.lower()).spec["version"] for kind in ("Prometheus", "Alertmanager")] == expected
