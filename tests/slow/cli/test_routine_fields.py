"""Changes each field of prod's brokers, stores and nodes in turn. Only those on the routine list may get OK."""

import copy
import random
from collections.abc import Callable, Iterator
from dataclasses import replace
from typing import Any

import pytest

from eco2._cli.preview.names import Names
from eco2._engine.events import Step
from tests.common.cli.steps import report_of
from tests.common.infra import variants
from tests.common.policies.pack import recorded_stack
from tests.common.stacks import STORES

SEED = 1
KINDS = Names(
    brokers="*/RabbitmqCluster kafka.strimzi.io/*",
    stores="apps/StatefulSet postgresql.cnpg.io/* aws:rds/* aws:elasticache/*",
    nodes="*:NodeGroup *:LaunchTemplate */StorageClass",
)
COMPANIONS = Names(kinds="core/ConfigMap core/Service policy/PodDisruptionBudget networking.k8s.io/NetworkPolicy")
ROUTINE = Names(
    descriptions="metadata.labels metadata.labels.app.kubernetes.io/* tags tags.*",
    longer_retention="spec.backup.retentionPolicy backupRetentionPeriod",
)

Path = tuple[str | int, ...]


def is_store(step: Step) -> bool:
    return step.kind in KINDS


def is_beside_store(step: Step) -> bool:
    return step.kind in COMPANIONS and step.metadata.get("namespace") in ("rabbitmq", "redis", "postgres")


def is_routine(title: str, path: str) -> bool:
    has_only_linter_notes = title.startswith("NetworkPolicy ") and path.startswith("metadata.annotations")
    return has_only_linter_notes or path in ROUTINE


def list_paths(value: Any, path: Path = ()) -> Iterator[Path]:
    items = value.items() if isinstance(value, dict) else enumerate(value) if isinstance(value, list) else ()
    for key, item in items:
        yield (*path, key)
        yield from list_paths(item, (*path, key))


def change_field(inputs: Any, path: Path, generator: random.Random) -> Any:
    """Returns a copy in which the field is removed or has another value."""
    holder = changed = copy.deepcopy(inputs)
    for key in path[:-1]:
        holder = holder[key]
    match holder[path[-1]]:
        case bool(value):
            holder[path[-1]] = not value
        case int(value) if generator.random() < 0.8:
            holder[path[-1]] = value + generator.choice((-1, 1))
        case str(value) if generator.random() < 0.8:
            holder[path[-1]] = f"{value}0"
        case _:
            del holder[path[-1]]
    return changed


@pytest.mark.parametrize(
    ("overlay", "is_changed"),
    [
        pytest.param({}, is_store, id="prod"),
        pytest.param({}, is_beside_store, id="companions", marks=pytest.mark.long),
        pytest.param(variants.KAFKA_AND_BACKUP_ROLE, is_store, id="replicated", marks=pytest.mark.long),
        pytest.param(STORES, is_store, id="aws", marks=pytest.mark.long),
    ],
)
def test_each_field_is_routine_or_not_ok(overlay: dict[str, str], is_changed: Callable[[Step], bool]) -> None:
    generator = random.Random(SEED)
    stack = [
        Step(operation="same", urn=item.urn, type=item.type, old=dict(item.properties), new=dict(item.properties))
        for item in recorded_stack("prod", **overlay).resources
        if item.type.startswith(("kubernetes:", "aws:"))
    ]
    workloads = [step for step in stack if step.kind in ("apps/StatefulSet", "rabbitmq.com/RabbitmqCluster")]
    tried = []
    for step in filter(is_changed, stack):
        others = [other for other in workloads if other is not step]
        for path in list_paths(step.old):
            edit = replace(step, operation="update", new=change_field(step.old, path, generator))
            verdict = report_of(edit, *others, has_stand_ins=False).text().partition(":")[0]
            tried.append((step.title, ".".join(map(str, path)), verdict))
    assert len(tried) > 200
    passed = [(title, path) for title, path, verdict in tried if verdict in ("OK", "No changes")]
    assert [(title, path) for title, path in passed if not is_routine(title, path)] == []
    assert passed, "not even a label is routine"
