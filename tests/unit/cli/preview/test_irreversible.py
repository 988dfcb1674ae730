"""Tests which updates the report lists as impossible to undo."""

import json
from typing import Any

import pytest

from eco2._cli.preview.report import Section
from eco2._engine.markers import SECRET, SPECIAL, UNKNOWN
from tests.common.cli.steps import nest, pod, report_of, step

BROKER = "rabbitmq.com/v1beta1:RabbitmqCluster"
POSTGRES = "postgresql.cnpg.io/v1:Cluster"
STATEFUL_SET = "apps/v1:StatefulSet"


def describe(kind: str, old: Any, new: Any) -> str:
    entries = report_of(step("update", kind, old, new)).entries.get(Section.IRREVERSIBLE, {})
    return "\n".join(line for lines in entries.values() for line in lines)


@pytest.mark.parametrize(
    ("kind", "path", "low", "high"),
    [
        (BROKER, "spec.replicas", 3, 5),
        (BROKER, "spec.persistence.storage", "500Gi", "1Ti"),
        (BROKER, "spec.image", "host:5000/mq:4.9.9-management", "host:5000/mq:4.10.1@sha256:1"),
        (POSTGRES, "spec.storage.size", "1G", "1Gi"),
        (POSTGRES, "spec.imageCatalogRef.major", 17, 18),
        ("core/v1:PersistentVolumeClaim", "spec.resources.requests.storage", "50Gi", "100Gi"),
        ("kafka.strimzi.io/v1:Kafka", "spec.kafka.metadataVersion", "4.1-IV0", "4.1-IV1"),
        ("kafka.strimzi.io/v1:KafkaTopic", "spec.partitions", 6, 12),
        ("aws:rds/instance:Instance", "engineVersion", "16.9", "16.10"),
    ],
)
def test_only_a_rise_is_irreversible(kind: str, path: str, low: Any, high: Any) -> None:
    old = nest(path, low)
    new = nest(path, high)
    assert report_of(step("update", kind, old, new)).text().startswith("Review carefully")
    assert f"from {low} to {high}: " in describe(kind, old, new)
    assert not describe(kind, new, old)
    assert Section.IRREVERSIBLE not in report_of(step("create", kind, None, new)).entries


@pytest.mark.parametrize(
    ("kind", "path", "old", "new"),
    [
        (BROKER, "spec.persistence.storage", "1Gi", "1024Mi"),
        (BROKER, "spec.image", "rabbitmq:4.2.8", "mirror/rabbitmq:4.2.9"),
        (POSTGRES, "spec.imageName", "postgresql:17.1", "postgresql:17.2"),
        (POSTGRES, "spec.instances", 1, 3),
        (STATEFUL_SET, "spec.replicas", 3, 5),
    ],
)
def test_reversible_update_is_not_listed(kind: str, path: str, old: Any, new: Any) -> None:
    assert not describe(kind, nest(path, old), nest(path, new))


@pytest.mark.parametrize("image", [None, UNKNOWN, {SPECIAL: SECRET}, "rabbitmq:4-management", "rabbitmq@sha256:1"])
def test_unreadable_version_is_reported_as_such(image: Any) -> None:
    assert "could not be compared" in describe(BROKER, nest("spec.image", "rabbitmq:4.2.9"), nest("spec.image", image))


def test_size_in_the_annotation_overrides_the_claim_template() -> None:
    template = nest("spec.volumeClaimTemplates", [nest("spec.resources.requests.storage", "2Gi")])
    same, larger = (
        template | nest("metadata.annotations", {"eco2.dev/volume": json.dumps({"size": size})})
        for size in ("2Gi", "4Gi")
    )
    assert not describe(STATEFUL_SET, template, same)
    assert "from 2Gi to 4Gi" in describe(STATEFUL_SET, template, larger)
    assert "from 2Gi to 4Gi" in describe(STATEFUL_SET, same, larger)


def test_newer_series_matters_for_redis_but_not_for_its_exporter() -> None:
    assert describe(STATEFUL_SET, pod(image="redis:7.2.1"), pod(image="redis:7.4.0"))
    assert not describe(STATEFUL_SET, pod(image="redis:7.2.1"), pod(image="redis:7.2.2"))
    assert not describe(STATEFUL_SET, pod(image="redis_exporter:1.2"), pod(image="redis_exporter:1.4"))
