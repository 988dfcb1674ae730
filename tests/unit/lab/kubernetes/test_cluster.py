from collections import defaultdict
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from eco2._base.paths import Checkout
from lab.kubernetes import cluster
from lab.kubernetes.cluster import LabCluster
from lab.kubernetes.probes import NotReady
from lab.records import LabRecord


@pytest.fixture
def lab_cluster(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> LabCluster:
    """Returns a cluster that was started from this checkout's configuration, and whose API server responds."""
    unused: Any = None
    found = LabCluster(Checkout(tmp_path), "dev", {}, unused, unused)
    found.__dict__["configuration_hash"] = "this"
    monkeypatch.setattr(cluster, "_ANSWER_SECONDS", 1)
    monkeypatch.setattr(LabCluster, "_check_api", lambda self: None)
    return found


def make_record(lab_cluster: LabCluster, content: str = "this") -> LabRecord:
    return LabRecord(checkout=str(lab_cluster.checkout.root), stack="dev", content=content)


def test_healthy_lab_is_reused(lab_cluster: LabCluster) -> None:
    assert lab_cluster.find_reuse_problem(make_record(lab_cluster)) == ""


def test_lab_from_other_sources_is_not_reused(lab_cluster: LabCluster) -> None:
    assert (
        lab_cluster.find_reuse_problem(make_record(lab_cluster, content="that"))
        == "it was started with a different configuration"
    )


def test_partly_started_lab_is_not_reused(lab_cluster: LabCluster) -> None:
    assert (
        lab_cluster.find_reuse_problem(make_record(lab_cluster, content=""))
        == "it was started with a different configuration"
    )


def test_slow_lab_is_reused(lab_cluster: LabCluster, monkeypatch: pytest.MonkeyPatch) -> None:
    refusals: Iterator[Exception] = iter([NotReady("refused")])

    def late(self: LabCluster) -> None:
        for refusal in refusals:
            raise refusal

    monkeypatch.setattr(LabCluster, "_check_api", late)
    assert lab_cluster.find_reuse_problem(make_record(lab_cluster)) == ""


def test_unresponsive_lab_is_not_reused_and_reports_error(
    lab_cluster: LabCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    def silent(self: LabCluster) -> None:
        raise NotReady("connection refused")

    monkeypatch.setattr(LabCluster, "_check_api", silent)
    assert "connection refused" in lab_cluster.find_reuse_problem(make_record(lab_cluster))


def test_lab_keeps_added_workers(lab_cluster: LabCluster, monkeypatch: pytest.MonkeyPatch) -> None:
    high = replace(lab_cluster, high_availability=True).nodes
    record = replace(make_record(lab_cluster), nodes=tuple(node.name for node in high))
    assert len(lab_cluster.nodes) < len(high)
    monkeypatch.setattr(LabRecord, "load", lambda: record)
    assert lab_cluster.nodes == high


def test_adding_workers_does_not_replace_lab(tmp_path: Path) -> None:
    programs = defaultdict(lambda: tmp_path / "program")
    images: Any = SimpleNamespace(reference=str)
    unused: Any = None
    plain = LabCluster(
        Checkout(Checkout.locate_current().root, other_scratch=tmp_path), "prod", programs, images, unused
    )
    assert replace(plain, high_availability=True).configuration_hash == plain.configuration_hash
    assert replace(plain, stack="dev").configuration_hash != plain.configuration_hash
