"""Tests that previews refuse, and doctor warns about, a CloudNativePG release that can lose commits."""

from contextlib import nullcontext
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path

import pulumi
import pytest

from eco2._cli.doctor.operators import check_operators
from eco2._cli.doctor.snapshot import ClusterSnapshot
from infra.library.engine.errors import SettingsError
from infra.library.kubernetes.cluster import Images
from infra.library.kubernetes.default_manifests import DEFAULT_MANIFESTS
from infra.library.kubernetes.manifests import digest
from infra.library.kubernetes.shared import SHARED
from infra.library.postgres.component import PostgreSQL
from tests.common.cli import clusters
from tests.common.recording import record
from tests.common.stacks import PINNED, POSTGRES_OPERATOR

DEFAULT = DEFAULT_MANIFESTS["postgresOperatorManifest"].version

pytestmark = pytest.mark.parametrize(
    ("release", "tag", "instances", "expected"),
    [
        (DEFAULT, "", 3, []),
        ("1.30.3", "", 3, []),
        ("1.30.2", "", 1, []),
        ("1.30.2", "", 3, ["CloudNativePG 1.30.2"]),
        ("1.29.10", "mirrored", 3, ["CloudNativePG 1.29.10"]),
        (DEFAULT, "1.30.2", 3, ["CloudNativePG 1.30.2"]),
        ("custom", "", 3, ["CloudNativePG's version is unknown. Releases before 1.30.3"]),
    ],
)


def subjects_of(warnings: list[str]) -> list[str]:
    return [warning.partition(" can lose")[0] for warning in warnings if "#upgrade-an-operator" in warning]


def test_preview_refuses_lost_commits_and_warns_of_an_unknown_version(
    release: str, tag: str, instances: int, expected: list[str], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    warnings: list[str] = []
    monkeypatch.setattr(pulumi.log, "warn", lambda text, *_: warnings.append(text))
    file = tmp_path / "operator.yaml"
    file.write_text(POSTGRES_OPERATOR.read_text().replace(DEFAULT, release))
    operators = replace(PINNED.operators, postgres_manifest=str(file), postgres_sha256=digest(file.read_bytes()))
    cluster = replace(PINNED, operators=operators, images=Images(postgres_operator=f"operator:{tag}" if tag else ""))
    is_refused = bool(expected) and release != "custom"
    with pytest.raises(SettingsError, match=f"db has standbys, but {expected[0]}") if is_refused else nullcontext():
        record(lambda: PostgreSQL("db", cluster=cluster, instances=instances))
    assert subjects_of(warnings) == ([] if is_refused else expected)


def test_doctor_warns_of_lost_commits(release: str, tag: str, instances: int, expected: list[str]) -> None:
    spec = {"template": {"spec": {"containers": [{"image": f"operator:{tag or release}"}]}}}
    operator = clusters.k8s_object("cloudnative-pg", "system", spec=spec, annotations={SHARED: f"operator:{release}"})
    database = clusters.k8s_object("db", "db", kind="Cluster", spec={"instances": instances})
    snapshot = ClusterSnapshot([database], datetime.now(UTC))
    findings = check_operators(clusters.kind().with_objects(deployments=[operator]), snapshot)
    assert subjects_of([finding.text for finding in findings]) == expected
