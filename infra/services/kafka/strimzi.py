"""Custom resources for the cluster's Strimzi operator: Kafka brokers, topics and a user for each client."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

import pulumi
from pulumi_kubernetes.apiextensions import CustomResource
from pulumi_kubernetes.meta.v1 import ObjectMetaArgs
from pulumi_kubernetes.networking.v1 import NetworkPolicyPeerArgs

from ...application import topology
from ...config.kafka import KafkaSettings
from ...library.kubernetes import priority
from ...library.kubernetes.changes import Change, describe_object
from ...library.kubernetes.conditions import TIMEOUTS, wait_for
from ...library.kubernetes.hooks import Inputs, create_before_update_hook
from ...library.kubernetes.labels import labels
from ...library.kubernetes.placement import one_per_node
from ...library.kubernetes.resources import Resources, requirements
from ...library.kubernetes.security import container_context, pod_context
from ...library.settings.cluster import StorageSettings

API_VERSION = "kafka.strimzi.io/v1"
CLUSTER_LABEL = "strimzi.io/cluster"
NAME_LABEL = "strimzi.io/name"
"""The label on Strimzi's pods, by which the bootstrap Service selects them."""

CLUSTER = "events"
BOOTSTRAP = f"{CLUSTER}-kafka-bootstrap"
"""The Service that clients call."""
BROKERS = f"{CLUSTER}-kafka"
ENTITY_OPERATOR = f"{CLUSTER}-entity-operator"
"""Values of NAME_LABEL. The entity operator creates topics and users."""
AUTHORITY = f"{CLUSTER}-cluster-ca-cert"
"""The Secret with the CA certificate that clients use to verify the brokers."""

PORT = 9093
CONTROLLER_PORT, REPLICATION_PORT, AGENT_PORT = 9090, 9091, 8443
"""Ports for traffic between brokers and from the operators."""

OPERATOR_RESOURCES = Resources(cpu_request="20m", cpu_limit="500m", memory_request="256Mi", memory_limit="384Mi")
"""The resources of each of the topic operator and the user operator."""

CERTIFICATE_DAYS, RENEWAL_DAYS = 3650, 365
"""Clients load certificates only at startup. This assumes that an update restarts them within the renewal year."""


@dataclass(frozen=True, kw_only=True)
class Access:
    """An ACL rule: the operations that a user may perform on a topic or consumer group."""

    operations: Sequence[str]
    topic: str = ""
    group: str = ""
    is_prefix: bool = False

    def document(self) -> dict[str, Any]:
        kind, name = ("topic", self.topic) if self.topic else ("group", self.group)
        pattern = "prefix" if self.is_prefix else "literal"
        return {"resource": {"type": kind, "name": name, "patternType": pattern}, "operations": list(self.operations)}


@dataclass(frozen=True, kw_only=True)
class StrimziArgs:
    namespace: str
    settings: KafkaSettings
    storage: StorageSettings
    accounts: Mapping[str, Sequence[Access]]
    """The ACL rules by user name. Each user's Secret has the same name."""
    clients: Sequence[NetworkPolicyPeerArgs]
    """The peers that Strimzi's NetworkPolicy admits."""


class Strimzi(pulumi.ComponentResource):
    """Ready when the brokers, the topics and the users are ready."""

    def __init__(self, name: str, args: StrimziArgs, opts: pulumi.ResourceOptions | None = None) -> None:
        super().__init__("eco2:strimzi:Strimzi", name, None, opts)
        self._namespace = args.namespace
        self._protect_data = args.storage.protect_data
        # A node pool has no Ready condition. The Kafka resource reports it instead.
        pool = self._declare_object(
            "KafkaNodePool", "broker", pool_spec(args), after=[], holds_data=True, conditions=()
        )
        spec = cluster_spec(args.settings, args.clients)
        cluster = self._declare_object("Kafka", CLUSTER, spec, after=[pool], holds_data=True)
        for topic in topology.TOPICS:
            self._declare_object(
                "KafkaTopic", topic.name, topic_spec(topic, args.settings), after=[cluster], holds_data=True
            )
        for account, accesses in args.accounts.items():
            self._declare_object("KafkaUser", account, user_spec(accesses), after=[cluster])
        self.register_outputs({})

    def _declare_object(
        self,
        kind: str,
        name: str,
        spec: Mapping[str, Any],
        *,
        after: Sequence[pulumi.Resource],
        holds_data: bool = False,
        conditions: tuple[str, ...] = ("Ready",),
    ) -> CustomResource:
        return CustomResource(
            f"kafka-{name}",
            api_version=API_VERSION,
            kind=kind,
            metadata=ObjectMetaArgs(
                name=name,
                namespace=self._namespace,
                labels={**labels("kafka", kind.lower()), CLUSTER_LABEL: CLUSTER},
                annotations={"pulumi.com/waitFor": wait_for(conditions)} if conditions else None,
            ),
            spec=spec,
            opts=pulumi.ResourceOptions(
                parent=self,
                depends_on=list(after),
                protect=(holds_data and self._protect_data) or None,
                hooks=create_before_update_hook("eco2-kafka", _check_pool) if kind == "KafkaNodePool" else None,
                custom_timeouts=TIMEOUTS,
            ),
        )


def _check_pool(old: Inputs, new: Inputs) -> None:
    change = Change(describe_object(new), old, new)
    change.require_unchanged(
        "replicas", "spec.replicas", "each broker is also a controller, and Strimzi cannot scale those"
    )
    change.check_volume("spec.storage.size", "spec.storage.class")


def pool_spec(args: StrimziArgs) -> dict[str, Any]:
    settings = args.settings
    volume = {"type": "persistent-claim", "size": settings.storage, "class": args.storage.storage_class}
    anti_affinity = (
        {"affinity": {"podAntiAffinity": one_per_node({NAME_LABEL: BROKERS})}} if settings.replicas > 1 else {}
    )
    pod = {
        "securityContext": pod_context(fs_group=0),
        "priorityClassName": args.storage.priority_class or priority.ECO2,
        **anti_affinity,
    }
    return {
        "replicas": settings.replicas,
        "roles": ["controller", "broker"],
        "storage": {**volume, "deleteClaim": False},
        "resources": requirements(settings.resources),
        "template": {"pod": pod, "kafkaContainer": HARDENED},
    }


HARDENED = {"securityContext": container_context(read_only_root=False)}
"""Meets the ``restricted`` Pod Security Standard regardless of the operator's configuration."""


def cluster_spec(settings: KafkaSettings, clients: Sequence[NetworkPolicyPeerArgs]) -> dict[str, Any]:
    safe = max(1, settings.copies - 1)
    certificates = {"validityDays": CERTIFICATE_DAYS, "renewalDays": RENEWAL_DAYS}
    operator = {"resources": requirements(OPERATOR_RESOURCES)}
    listener = {"name": "tls", "port": PORT, "type": "internal", "tls": True, "authentication": {"type": "tls"}}
    return {
        "kafka": {
            # Without these, upgrading the operator would also upgrade the brokers and their metadata format.
            "version": settings.version,
            "metadataVersion": settings.metadata_version or settings.version.rpartition(".")[0],
            "listeners": [{**listener, "networkPolicyPeers": list(clients)}],
            "authorization": {"type": "simple"},
            "config": {
                "auto.create.topics.enable": False,
                "default.replication.factor": settings.copies,
                "min.insync.replicas": safe,
                "offsets.topic.replication.factor": settings.copies,
                "transaction.state.log.replication.factor": settings.copies,
                "transaction.state.log.min.isr": safe,
            },
        },
        "clusterCa": certificates,
        "clientsCa": certificates,
        "entityOperator": {
            "topicOperator": operator,
            "userOperator": operator,
            "template": {
                "pod": {"securityContext": pod_context()},
                "topicOperatorContainer": HARDENED,
                "userOperatorContainer": HARDENED,
            },
        },
    }


def topic_spec(topic: topology.Topic, settings: KafkaSettings) -> dict[str, Any]:
    retention = int(topic.retention.total_seconds() * 1000)
    return {"partitions": topic.partitions, "replicas": settings.copies, "config": {"retention.ms": retention}}


def user_spec(accesses: Sequence[Access]) -> dict[str, Any]:
    rights = {"type": "simple", "acls": [access.document() for access in accesses]}
    return {"authentication": {"type": "tls"}, "authorization": rights}
