"""Finds the Services, pod templates, images, volumes and configuration that custom resources pass to operators."""

from collections.abc import Iterable, Iterator, Mapping

from .resources import Part, Resource, as_mapping

BROKER_SET = "spec.override.statefulSet.spec"
BROKER_POD = f"{BROKER_SET}.template.spec"

_BROKER = "RabbitmqCluster"
_POSTGRES = "Cluster.postgresql.cnpg.io"
_MONITORING = ("Prometheus", "PrometheusAgent", "Alertmanager", "ThanosRuler")
_KAFKA_CLIENTS = ("KafkaBridge", "KafkaConnect", "KafkaMirrorMaker2")
_KAFKA_PARTS = ("spec.kafka", "spec.entityOperator", "spec.cruiseControl", "spec.kafkaExporter")

Paths = Mapping[str, tuple[str, ...]]
"""Paths by kind. ``[]`` stands for each item of a list."""

SERVICES: Paths = {
    _BROKER: ("spec.service", "spec.override.service.spec"),
    _POSTGRES: ("spec.managed.services.additional[].serviceTemplate.spec",),
    "Pooler": ("spec.serviceTemplate.spec",),
}
LISTENERS: Paths = {"Kafka": ("spec.kafka.listeners[]",)}
POD_SPECS: Paths = {
    _BROKER: (BROKER_POD,),
    _POSTGRES: ("spec",),
    "Pooler": ("spec.template.spec",),
    "ScaledJob": ("spec.jobTargetRef.template.spec",),
    **dict.fromkeys(_MONITORING, ("spec",)),
}
STRIMZI_TEMPLATES: Paths = {
    "Kafka": tuple(f"{part}.template" for part in _KAFKA_PARTS),
    **dict.fromkeys(("KafkaNodePool", *_KAFKA_CLIENTS), ("spec.template",)),
}
"""Each has a field ``pod``, and a field for each container."""
IMAGES: Paths = {
    _BROKER: ("spec.secretBackend.vault.defaultUserUpdaterImage",),
    "Pooler": ("spec.pgbouncer.image",),
    "Prometheus": ("spec.thanos.image",),
    "Kafka": (
        *(f"{part}.image" for part in _KAFKA_PARTS),
        "spec.entityOperator.topicOperator.image",
        "spec.entityOperator.userOperator.image",
    ),
    **dict.fromkeys(("PrometheusAgent", "ThanosRuler", *_KAFKA_CLIENTS), ("spec.image",)),
}
"""The images outside the pod templates."""
VOLUMES: Paths = {
    _BROKER: (f"{BROKER_SET}.volumeClaimTemplates[].spec.storageClassName",),
    _POSTGRES: ("spec.walStorage.storageClass", "spec.tablespaces[].storage.storageClass"),
}
"""The storage classes of the volumes that replace or add to the main one."""
CONFIGURATION: Paths = {
    _BROKER: ("spec.rabbitmq",),
    _POSTGRES: ("spec.postgresql.parameters", "spec.externalClusters[].connectionParameters"),
    "Pooler": ("spec.pgbouncer.parameters",),
    "Kafka": ("spec.kafka.config",),
    **dict.fromkeys(("KafkaConnect", "KafkaConnector"), ("spec.config",)),
    **dict.fromkeys(("ScaledJob", "ScaledObject"), ("spec.triggers[].metadata",)),
    **dict.fromkeys(("Prometheus", "PrometheusAgent"), ("spec.remoteWrite[]", "spec.remoteRead[]")),
}
"""Each maps the name of a setting to its value, or the name of a file to its text."""


def list_parts(resource: Resource, paths: Paths) -> list[Part]:
    """Returns those parts of a resource that it sets."""
    return list(select_parts(resource, paths.get(resource.kind, ())))


def select_parts(resource: Resource, paths: Iterable[str]) -> Iterator[Part]:
    whole = Part(resource, "", resource.properties)
    for path in paths:
        items, is_list, field = path.partition("[]")
        found = [item.get_part(field[1:]) for item in whole.list_items(items)] if is_list else [whole.get_part(path)]
        yield from (part for part in found if part.value is not None)


def list_pod_templates(resource: Resource) -> Iterator[tuple[Part, list[Part]]]:
    """Yields the fields of each pod, with its containers."""
    for pod in list_parts(resource, POD_SPECS):
        # CloudNativePG has its container's variables beside the fields of the pod.
        own = [pod] if resource.kind == _POSTGRES else []
        yield pod, [*own, *pod.list_items("initContainers"), *pod.list_items("containers")]
    for template in list_parts(resource, STRIMZI_TEMPLATES):
        names = (name for name in as_mapping(template.value) if name.lower().endswith("container"))
        yield template.get_part("pod"), list(map(template.get_part, names))
