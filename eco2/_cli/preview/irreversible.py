"""Finds the updates that reverting the commit would not undo, because a size, count or version can only rise."""

import json
import re
from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from typing import Any

from eco2._cli.preview import pods
from eco2._cli.preview.differences import format_value, get_value_at_path, is_unknown
from eco2._cli.preview.report import Report, Section
from eco2._engine.events import Json, Step
from eco2._routing.quantities import parse_quantity
from eco2._routing.versions import parse_version
from infra.library.kubernetes.volumes import CLAIM_SPECS, REQUESTED

_ANNOTATION = f'metadata.annotations["{REQUESTED}"]'
"""The components request a volume's size here, because a claim template cannot change."""
_CONTAINERS = "spec.template.spec.containers"

_Rank = tuple[float, ...]
"""Orders the values of a field. It is empty if a value cannot be read."""


def _rank_quantity(value: object) -> _Rank:
    amount = parse_quantity(value)
    return () if amount is None else (amount,)


def _rank_version(version_or_image: object, parts: int = 2) -> _Rank:
    tag = pods.get_name_and_tag(version_or_image).rpartition(":")[2]
    return parse_version(tag, parts)


def _rank_all_numbers(version: object) -> _Rank:
    """Reads versions such as ``4.1-IV1`` and ``8.0.mysql_aurora.3.05.2``."""
    return tuple(map(int, re.findall(r"\d+", str(version)))) if str(version)[:1].isdecimal() else ()


@dataclass(frozen=True)
class _OneWay:
    label: str
    reason: str
    rank: Callable[[object], _Rank] = _rank_quantity


_VOLUME = _OneWay("volume size", "a volume cannot shrink")
_BROKERS = _OneWay("number of brokers", "brokers cannot be removed")
_PARTITIONS = _OneWay("number of partitions", "partitions cannot be removed")
_RABBITMQ = _OneWay("image", "RabbitMQ cannot return to an older series", _rank_version)
_REDIS = _OneWay("image", "an older series may not read the files of a newer one", _rank_version)
_POSTGRES = _OneWay("version", "PostgreSQL cannot return to an older major version", partial(_rank_version, parts=1))
_KAFKA = _OneWay("metadata version", "Kafka cannot be downgraded below it", _rank_all_numbers)
_ENGINE = _OneWay("engine version", "AWS does not downgrade an engine", _rank_all_numbers)

_FIELDS = {
    "rabbitmq.com/RabbitmqCluster": {
        "spec.replicas": _BROKERS,
        "spec.persistence.storage": _VOLUME,
        "spec.image": _RABBITMQ,
    },
    "rabbitmq.com/SuperStream": {"spec.partitions": _PARTITIONS},
    "postgresql.cnpg.io/Cluster": {
        "spec.storage.size": _VOLUME,
        "spec.walStorage.size": _VOLUME,
        "spec.imageName": _POSTGRES,
        "spec.imageCatalogRef.major": _POSTGRES,
    },
    "kafka.strimzi.io/Kafka": {"spec.kafka.metadataVersion": _KAFKA},
    "kafka.strimzi.io/KafkaNodePool": {"spec.storage.size": _VOLUME},
    "kafka.strimzi.io/KafkaTopic": {"spec.partitions": _PARTITIONS},
    "aws:ebs/volume:Volume": {"size": _VOLUME},
    "aws:elasticache/cluster:Cluster": {"engineVersion": _ENGINE},
    "aws:elasticache/replicationGroup:ReplicationGroup": {"engineVersion": _ENGINE},
    "aws:rds/cluster:Cluster": {"allocatedStorage": _VOLUME, "engineVersion": _ENGINE},
    "aws:rds/instance:Instance": {"allocatedStorage": _VOLUME, "engineVersion": _ENGINE},
}


def add_changes(report: Report, changed: list[Step]) -> None:
    for step in changed:
        if step.operation == "update" and (lines := list(_describe_rises(step))):
            report.add(Section.IRREVERSIBLE, f"update {step.title}", lines)


def _describe_rises(step: Step) -> Iterator[str]:
    for field, read in _list_readers(step):
        old = read(step.old)
        new = read(step.new)
        if old == new:
            continue
        before, after = (() if is_unknown(value) else field.rank(value) for value in (old, new))
        change = f"its {field.label} changes from {_format(old)} to {_format(new)}"
        if not (before and after):
            yield f"{change}, which could not be compared: {field.reason}"
        elif after > before:
            yield f"{change}: {field.reason}"


def _list_readers(step: Step) -> Iterator[tuple[_OneWay, Callable[[Json], Any]]]:
    for path, field in _FIELDS.get(step.kind, {}).items():
        yield field, partial(get_value_at_path, path=path)
    claim = CLAIM_SPECS.get(step.kind.rpartition("/")[2])
    if claim and (step.kind == "core/PersistentVolumeClaim" or get_value_at_path(step.new, _ANNOTATION)):
        yield _VOLUME, partial(_read_claim_size, claim)
    if step.kind == "apps/StatefulSet":
        for container in pods.list_objects(step.old, _CONTAINERS):
            if pods.get_name_and_tag(container.get("image")).partition(":")[0] in ("redis", "valkey"):
                yield _REDIS, partial(_read_image, container.get("name"))


def _read_claim_size(claim: str, inputs: Json) -> Any:
    requested = get_value_at_path(inputs, _ANNOTATION)
    with suppress(TypeError, ValueError, KeyError):
        return json.loads(requested)["size"]
    return requested or get_value_at_path(inputs, f"{claim}.resources.requests.storage")


def _read_image(name: object, inputs: Json) -> Any:
    containers = pods.list_objects(inputs, _CONTAINERS)
    return next((container.get("image") for container in containers if container.get("name") == name), None)


def _format(value: object) -> str:
    return "the default" if value is None else format_value(value).strip('"')
