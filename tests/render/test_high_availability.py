"""Renders the prod stack with high availability, backups and an alert receiver, using the real engine."""

import subprocess
import sys
from pathlib import Path

import pytest
import yaml

from tests.common.checkout import get_pristine_checkout
from tests.common.stacks import read_template
from tests.render.checkers import (
    CHECKOV_SKIPS,
    KUBE_SCORE_SKIPS,
    checkov,
    files,
    kube_score,
    kubeconform,
    objects,
)
from tests.render.rendering import newest_versions
from tests.render.schemas import LOCATION, write_schemas

pytestmark = pytest.mark.long

SETTINGS = {
    "eco2:highAvailability": True,
    "eco2:backupUrl": "s3://backups/eco2",
    "eco2:webhookSecret": {"secure": "not read"},
    "eco2:alertWebhookUrl": {"secure": "encrypted with a passphrase that the renderer does not have"},
}

SELECT_NO_TEMPLATE = {
    *(f"{name}/postgres networking.k8s.io/v1/NetworkPolicy" for name in ("default-deny", "dns", "postgres-ha")),
    *(f"{name}/postgres v1/Service" for name in ("postgres", "postgres-ha-metrics")),
    *(f"{name}-{index}/redis v1/Service" for name in ("redis", "redis-sentinel") for index in range(3)),
    "redis/redis v1/Service",
}
"""These select CloudNativePG's pods, or one StatefulSet pod by name. kube-score only knows pod templates."""


@pytest.fixture(scope="module")
def ha_tree(tmp_path_factory: pytest.TempPathFactory) -> Path:
    folder = tmp_path_factory.mktemp("high")
    file = folder / "Pulumi.prod.yaml"
    out = folder / "prod"
    file.write_text(yaml.safe_dump({"config": read_template("prod") | SETTINGS}))
    command = [sys.executable, "-m", "eco2", "render", "--stack=prod", f"--config-file={file}", f"--out={out}"]
    command += [f"--set={setting}" for setting in newest_versions()]
    result = subprocess.run(command, cwd=get_pristine_checkout(), capture_output=True, text=True, check=False)
    assert result.returncode == 0, result.stdout + result.stderr
    return out


def test_render_includes_replicated_stores_backups_and_alertmanager(ha_tree: Path) -> None:
    assert {"Cluster", "ScheduledBackup", "Alertmanager"} <= {obj["kind"] for obj in objects(ha_tree)}
    assert any("sentinel" in obj["metadata"]["name"] for obj in objects(ha_tree) if obj["kind"] == "StatefulSet")


def test_render_lists_secrets_without_values(ha_tree: Path) -> None:
    variables = (ha_tree / "secrets.env.example").read_text().splitlines()
    assert {"BACKUP_ACCESS_KEY_ID=", "BACKUP_SECRET_ACCESS_KEY=", "ALERT_WEBHOOK_URL=", "WEBHOOK_SECRET="} <= set(
        variables
    )
    assert any(obj["metadata"]["name"] == "webhook-worker" for obj in objects(ha_tree) if obj["kind"] == "Deployment")
    assert not [file for file in files(ha_tree) if "from-secrets-env" in file.read_text()]


def test_manifests_match_their_schemas(ha_tree: Path, tmp_path: Path) -> None:
    write_schemas(ha_tree, tmp_path)
    assert kubeconform(ha_tree, f"{tmp_path}/{LOCATION}") == []


def test_kube_score_flags_only_operator_managed_pods(ha_tree: Path) -> None:
    findings = kube_score(ha_tree, KUBE_SCORE_SKIPS)
    assert all(line.endswith("match any pods") for line in findings), findings
    assert {line.removeprefix("[CRITICAL] ").partition(":")[0] for line in findings} == SELECT_NO_TEMPLATE


def test_checkov_finds_nothing(ha_tree: Path) -> None:
    assert checkov(ha_tree, CHECKOV_SKIPS) == []
