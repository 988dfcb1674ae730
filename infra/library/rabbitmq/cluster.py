"""The RabbitmqCluster, from which the cluster operator creates the brokers."""

from dataclasses import dataclass
from typing import Any

import pulumi
from pulumi_kubernetes.core.v1 import AffinityArgs, ProbeArgs, TCPSocketActionArgs
from pulumi_kubernetes.meta.v1 import ObjectMetaArgs

from eco2._routing.versions import rabbitmq_image_version

from ..engine.checks import at_least, check_certificates
from ..engine.errors import SettingsError
from ..engine.inputs import InputList, accepts_inputs, derive, is_plain, merge_maps, reshape, validated, when_known
from ..engine.resource_types import BROKER
from ..kubernetes.changes import Change, describe_object
from ..kubernetes.cluster import Images, Storage
from ..kubernetes.conditions import TIMEOUTS
from ..kubernetes.disruption import one_at_a_time
from ..kubernetes.dns import service_host
from ..kubernetes.hooks import Inputs, create_before_update_hook
from ..kubernetes.labels import labels, selector
from ..kubernetes.placement import on_nodes, one_per_node, tolerations
from ..kubernetes.resources import amount, quantity, requirements, resources_of
from ..kubernetes.security import container_context, pod_context
from ..monitoring.brokers import BROKER_METRICS_PORT, BROKER_METRICS_PORT_NAME
from .allowed_namespaces import ANNOTATION
from .config_file import format_config
from .objects import RabbitmqObject
from .route_refresh import build_timer_variables
from .versions import find_rolling_upgrade_risk, find_upgrade_problem

COMPONENT = "rabbitmq"
"""The label ``app.kubernetes.io/component`` that the operator gives the brokers' pods."""
AMQP_PORT = 5672
AMQPS_PORT = 5671
"""AMQP over TLS."""
MANAGEMENT_PORT = 15672

NEEDED_PLUGINS = ("rabbitmq_prometheus", "rabbitmq_management")
PLUGINS = (*NEEDED_PLUGINS, "rabbitmq_shovel")
"""The shovel plugin lets an administrator move messages to another broker."""

_KHEPRI_SETTING = "{forced_feature_flags_on_init, [khepri_db]}"
"""Makes Khepri the metadata store of a new cluster. It is supported from RabbitMQ 4.0 and the default from 4.2.

Mnesia stays partitioned if a network partition ends before the minority has paused itself
(rabbitmq/rabbitmq-server#17319). Khepri uses Raft, so the minority catches up. The operator enables all other stable
feature flags. See https://www.rabbitmq.com/docs/4.0/metadata-store/how-to-enable-khepri
"""

_DEAD_LETTER_RESEND_SETTING = "{dead_letter_worker_publisher_confirm_timeout, 5000}"
"""How many milliseconds a queue waits before it resends a dead letter that its target refused. The default is 180000.

Retries and Celery's delayed tasks reach their work queue as dead letters. A restarting broker can forward them before
that queue has started, which counts as a refusal. A slow quorum queue gets no duplicates, but a classic queue gets one
for each timeout that passes before it confirms.
"""

MIB = 1024 * 1024
RAFT_WAL_BYTES = 64 * MIB
"""Queue entries stay in memory until this file rolls over. The default of 512 MiB is too much for a small broker."""
CONSUMER_TIMEOUT_MS = 30 * 60 * 1000
"""A message that stays unacknowledged for this long returns to its queue. No task should take that long."""
NET_TICKTIME_SECONDS = 20
"""How soon brokers notice a peer that has become unreachable. The default is one minute."""
QUORUM_GROUP_SIZE = 3
MEMBERSHIP_CHECK_MS = 60_000
MEMORY_HIGH_WATERMARK = 0.8
DISK_FREE_FOR_MEMORY = 1.5
"""The free disk space that a broker needs, as a multiple of its memory, so that it can page all of it out."""

_WAL_SETTING = f"{{quorum_wal_max_size_bytes, {RAFT_WAL_BYTES}}}"
"""RabbitMQ 4.3 ignores ``raft.wal_max_size_bytes``, and reads this setting instead."""

_ADVANCED_CONFIG = f"[{{rabbit, [{_KHEPRI_SETTING}, {_DEAD_LETTER_RESEND_SETTING}, {_WAL_SETTING}]}}]."
"""The settings that rabbitmq.conf has no keys for in some supported release series."""

_RESTART_MINUTES = 15
"""How long an update waits for each broker. They restart in turn, and one may need ten minutes just to stop."""


@accepts_inputs
@dataclass(frozen=True, kw_only=True)
class BrokerSettings:
    """Validated broker settings. ``RabbitMQ`` documents them and sets their defaults."""

    node_domain: pulumi.Input[str]
    replicas: int
    storage: pulumi.Input[str]
    delay_start_seconds: pulumi.Input[int]
    termination_grace_seconds: pulumi.Input[int]
    tls_secret: pulumi.Input[str]
    tls_ca: pulumi.Input[str]
    cpu_request: pulumi.Input[str]
    cpu_limit: pulumi.Input[str]
    memory_request: pulumi.Input[str]
    memory_limit: pulumi.Input[str]

    def __post_init__(self) -> None:
        label = self.display_name
        for field in ("replicas", "delay_start_seconds", "termination_grace_seconds"):
            if type(number := getattr(self, field)) is not int and is_plain(number):
                raise SettingsError(f"{label(field)} must be a whole number (got {number!r}).")
        if self.replicas < 1 or self.replicas % 2 == 0:
            raise SettingsError(
                f"{label('replicas')} must be odd (got {self.replicas}): an even cluster can split into halves, and "
                f"neither half has a majority. Use {max(self.replicas, 0) + 1}."
            )
        at_least(0)(label("delay_start_seconds"), self.delay_start_seconds)
        at_least(30)(label("termination_grace_seconds"), self.termination_grace_seconds)
        self.check_tls()
        if is_plain((self.storage, resources_of(self))):
            self._check_sizes()

    def _check_sizes(self) -> None:
        label = self.display_name
        for pair in (("cpu_request", "cpu_limit"), ("memory_request", "memory_limit")):
            request, limit = ((label(field), str(getattr(self, field))) for field in pair)
            if quantity(*request) > quantity(*limit):
                raise SettingsError(
                    "{} ({}) is above {} ({}): the cluster would refuse the pod.".format(*request, *limit)
                )
        if quantity(label("storage"), str(self.storage)) < 2 * amount(str(self.memory_limit)):
            raise SettingsError(
                f"{label('storage')} ({self.storage}) must be twice {label('memory_limit')} ({self.memory_limit}) "
                "or more: brokers block all publishers when free disk space falls below 1.5 times their memory."
            )

    def check_tls(self) -> None:
        if bool(self.tls_secret) != bool(self.tls_ca):
            raise SettingsError(
                f"{self.display_name('tls_secret')} and {self.display_name('tls_ca')} must be set together: "
                "the brokers need "
                "the certificate, and clients need its CA."
            )
        if self.tls_ca:
            check_certificates(self.display_name("tls_ca"), self.tls_ca)

    def display_name(self, field: str) -> str:
        """Returns the field's name for error messages."""
        return f"resources.{field}" if field.startswith(("cpu", "memory")) else field


@dataclass(frozen=True, kw_only=True)
class BrokerArgs:
    namespace: pulumi.Input[str]
    settings: BrokerSettings
    images: Images
    storage: Storage
    user_namespaces: InputList[str]
    """Namespaces whose users, permissions and queues may refer to this cluster. ``*`` stands for all."""
    plugins: InputList[str] = PLUGINS
    additional_config: pulumi.Input[str | None] = ""


class Broker(pulumi.ComponentResource):
    """A RabbitmqCluster with its disruption budget, without operators or a namespace.

    The RabbitmqCluster is named ``name``. The component is ready when every replica is ready.
    """

    host: pulumi.Input[str]
    """DNS name within the cluster."""
    reference: dict[str, pulumi.Input[str]]
    """The value for a topology object's ``rabbitmqClusterReference``."""

    def __init__(self, name: str, args: BrokerArgs, opts: pulumi.ResourceOptions | None = None) -> None:
        super().__init__(BROKER, name, None, opts)
        _, image = validated(_check_images, "", args.images.rabbitmq)
        RabbitmqObject(
            name,
            "RabbitmqCluster",
            name=name,
            namespace=args.namespace,
            labels=labels(name, COMPONENT),
            spec=cluster_spec(name, args),
            conditions=("AllReplicasReady", "ReconcileSuccess"),
            annotations=merge_maps({ANNOTATION: derive(",".join, args.user_namespaces)}, derive(_startup_probe, image)),
            opts=pulumi.ResourceOptions(
                parent=self,
                protect=args.storage.protect_data or None,
                hooks=create_before_update_hook("eco2-broker", check_update),
                custom_timeouts=pulumi.CustomTimeouts(
                    create=TIMEOUTS.create,
                    update=f"{_RESTART_MINUTES * args.settings.replicas}m",
                    delete=TIMEOUTS.delete,
                ),
            ),
        )
        if args.settings.replicas > 1:
            budget = ObjectMetaArgs(name=name, namespace=args.namespace, labels=labels(name, COMPONENT))
            one_at_a_time(name, budget, selector(name, COMPONENT), pulumi.ResourceOptions(parent=self))
        self.host = service_host(name, args.namespace)
        self.reference = {"name": name, "namespace": args.namespace}
        self.register_outputs({"host": self.host, "image": image})


def _startup_probe(image: str) -> dict[str, str]:
    """From 2.22 on, the cluster operator's default startup probe needs an endpoint that RabbitMQ 4.2.4 added."""
    version = rabbitmq_image_version(image)
    is_older = version is not None and version < (4, 2, 4)[: len(version)]
    return {"rabbitmq.com/legacy-startup-probe": "true"} if is_older else {}


def check_update(old: Inputs, new: Inputs) -> None:
    change = Change(describe_object(new), old, new)
    change.require_not_lower("replicas", "spec.replicas", "the operator cannot remove brokers")
    change.check_volume("spec.persistence.storage", "spec.persistence.storageClassName")
    if new["spec"].get("replicas", 1) > old["spec"].get("replicas", 1):
        pulumi.log.warn(
            f"{describe_object(new)} gets more brokers. Quorum queues grow onto them, but streams do not. If you have "
            "streams, run `rabbitmq-streams add_replica` for each stream and new broker after the update."
        )
    # An image that a preview does not know yet is not a string.
    if isinstance(image := new["spec"]["image"], str):
        _check_images(old["spec"]["image"], image)


@when_known
def _check_images(old: str, new: str) -> None:
    versions = (rabbitmq_image_version(old), rabbitmq_image_version(new))
    if refusal := find_upgrade_problem(*versions):
        raise SettingsError(f"rabbitmqImage {new!r} is refused. {refusal} See docs/how-to/upgrade.md.")
    if risk := find_rolling_upgrade_risk(*versions):
        pulumi.log.warn(f"{risk} See docs/how-to/upgrade.md.")


def amqp_port(settings: BrokerSettings) -> int:
    """Returns the only AMQP port that is open to clients."""
    return AMQPS_PORT if settings.tls_ca else AMQP_PORT


def cluster_spec(name: str, args: BrokerArgs) -> dict[str, Any]:
    settings = args.settings
    chosen = args.storage.storage_class
    return {
        **({"tls": {"secretName": settings.tls_secret}} if settings.tls_secret else {}),
        "image": args.images.rabbitmq,
        "replicas": settings.replicas,
        "persistence": {**({"storageClassName": chosen} if chosen else {}), "storage": settings.storage},
        "resources": requirements(resources_of(settings)),
        "affinity": affinity(name, settings),
        "tolerations": tolerations(settings.node_domain),
        "rabbitmq": {
            "additionalPlugins": reshape(list, args.plugins),
            "additionalConfig": broker_config(settings, args.additional_config),
            "advancedConfig": _ADVANCED_CONFIG,
        },
        # Enable the feature flags after each upgrade, because the next release series requires them.
        "autoEnableAllFeatureFlags": True,
        "delayStartSeconds": settings.delay_start_seconds,
        "terminationGracePeriodSeconds": settings.termination_grace_seconds,
        "override": {
            "statefulSet": {"spec": {"template": {"spec": pod_override(args)}}},
            **({"service": {"spec": metrics_in_plain()}} if settings.tls_secret else {}),
        },
    }


def metrics_in_plain() -> dict[str, Any]:
    """Returns a Service override that adds the plain metrics port. With TLS, the operator lists only the TLS one."""
    port = {
        "name": BROKER_METRICS_PORT_NAME,
        "protocol": "TCP",
        "port": BROKER_METRICS_PORT,
        "targetPort": BROKER_METRICS_PORT,
    }
    return {"ports": [port]}


def broker_config(settings: BrokerSettings, additional_config: pulumi.Input[str | None]) -> pulumi.Input[str]:
    """Returns the rabbitmq.conf lines that override or pin the operator's defaults, followed by the user's lines."""
    reconciliation = "quorum_queue.continuous_membership_reconciliation"
    lines = {
        "vm_memory_high_watermark.relative": MEMORY_HIGH_WATERMARK,
        "disk_free_limit.absolute": derive(disk_free_bytes, settings.memory_limit),
        # This applies only to clusters that still use Mnesia. Khepri ignores it.
        "cluster_partition_handling": "pause_minority",
        "consumer_timeout": CONSUMER_TIMEOUT_MS,
        "net_ticktime": NET_TICKTIME_SECONDS,
        "raft.wal_max_size_bytes": RAFT_WAL_BYTES,
        # Without this, one such queue stops RabbitMQ 4.3 from booting, after it has made the volume unreadable for 4.2.
        "deprecated_features.permit.transient_nonexcl_queues": "true",
        "queue_leader_locator": "balanced",
        # When a cluster grows from one broker to three, its queues gain replicas automatically.
        f"{reconciliation}.enabled": "true",
        f"{reconciliation}.target_group_size": QUORUM_GROUP_SIZE,
        f"{reconciliation}.interval": MEMBERSHIP_CHECK_MS,
        # The operator's disableNonTLSListeners would also close the plain management and metrics ports. Those carry no
        # messages, and the operators and Prometheus would each need the CA.
        **({"listeners.tcp": "none"} if settings.tls_secret else {}),
    }
    return derive(format_config, lines, additional_config)


def disk_free_bytes(memory_limit: str) -> int:
    """Returns an absolute limit, because the operator's ``disk_free_limit.absolute`` overrides a relative one."""
    return int(amount(memory_limit) * DISK_FREE_FOR_MEMORY)


def affinity(name: str, settings: BrokerSettings) -> AffinityArgs:
    """Returns an affinity for the dedicated nodes, one broker per node. The operator labels pods by cluster name."""
    return AffinityArgs(
        node_affinity=on_nodes(settings.node_domain),
        pod_anti_affinity=one_per_node({"app.kubernetes.io/name": name}) if settings.replicas > 1 else None,
    )


def pod_override(args: BrokerArgs) -> dict[str, Any]:
    """Returns overrides for the operator's pods: Pod Security ``restricted``, a faster probe and the route timer."""
    # The operator decides whether the root is read-only. Its releases after 2.22.3 refuse an explicit `false`.
    hardened = {"securityContext": container_context(read_only_root=None), "imagePullPolicy": args.images.pull_policy}
    probe = readiness("amqps" if args.settings.tls_secret else "amqp")
    container: dict[str, Any] = {"name": "rabbitmq", **hardened, "readinessProbe": probe}
    if args.settings.replicas > 1:
        container["env"] = [{"name": name, "value": value} for name, value in build_timer_variables().items()]
    return {
        # The operator uses the same group.
        "securityContext": pod_context(fs_group=0),
        "priorityClassName": args.storage.priority_class or None,
        "initContainers": [{"name": "setup-container", **hardened}],
        "containers": [container],
    }


def readiness(port: str) -> ProbeArgs:
    """Returns a TCP probe. A probe that starts an Erlang node costs half a core and fails on a busy broker."""
    return ProbeArgs(
        tcp_socket=TCPSocketActionArgs(port=port),
        initial_delay_seconds=3,
        period_seconds=3,
        timeout_seconds=3,
        failure_threshold=5,
    )
