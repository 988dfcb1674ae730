"""Three Redis servers and three Sentinels, with automatic failover. See docs/explanation/failover.md.

The servers' StatefulSet has the same name, selector and claims as a single Redis, so a stack can switch in place.

If two stalled Sentinels start an election at the same moment, they try again 20 seconds later. While a server's pod is
missing, Sentinels may use their whole CPU limit (https://github.com/redis/redis/issues/9956).
"""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from pathlib import Path

import pulumi
from pulumi_kubernetes.apps import v1 as apps
from pulumi_kubernetes.core import v1 as core
from pulumi_kubernetes.networking.v1 import NetworkPolicy

from ..engine.inputs import derive
from ..kubernetes.conditions import SKIP_AWAIT
from ..kubernetes.credentials import plain_env, secret
from ..kubernetes.disruption import one_at_a_time
from ..kubernetes.flows import Flow, Peer, Pods, pods_of
from ..kubernetes.labels import metadata_of, selector
from ..kubernetes.network import COMPONENT as POLICY
from ..kubernetes.network import policy_spec
from ..kubernetes.placement import off_nodes, one_per_node, spread
from ..kubernetes.probes import by_connection, by_script
from ..kubernetes.resources import Resources, amount, requirements
from . import redis
from .redis import CONFIG_DIR, PORT, Redis, RedisArgs
from .store import (
    Server,
    declare_stateful_set,
    pod_spec,
    service_spec,
    stateful_set_spec,
)

PODS = 3
"""The number of servers, and of Sentinels."""
SENTINEL = "sentinel"
SENTINEL_PORT = 26379
LONGEST_NAME = 43
"""The Sentinels' StatefulSet is NAME-sentinel. Kubernetes adds 11 characters to that for a label, which may have 63."""
_SCRIPTS = Path(__file__).with_name("scripts")
_AOF_FOLDER = "replicated"
"""This differs from a single Redis' data folder. server.sh explains why."""
_BACKLOG_BYTES = 64 * 2**20
_SENTINEL_RESOURCES = Resources(cpu_request="50m", cpu_limit="200m", memory_request="64Mi", memory_limit="128Mi")
"""A Sentinel uses its whole CPU limit while it connects to a Service without endpoints."""


def servers_of(name: str, namespace: pulumi.Input[str]) -> Pods:
    return replace(pods_of(namespace, name, redis.COMPONENT), name=name)


def sentinels_of(name: str, namespace: pulumi.Input[str]) -> Pods:
    return replace(pods_of(namespace, name, SENTINEL), name=f"{name}-{SENTINEL}")


def client_flows(name: str, namespace: pulumi.Input[str], clients: Iterable[Peer]) -> Iterator[Flow]:
    """Yields the flows from clients to servers and Sentinels. The component allows its internal traffic itself."""
    for client in clients:
        yield Flow(client, servers_of(name, namespace), (PORT,))
        yield Flow(client, sentinels_of(name, namespace), (SENTINEL_PORT,))


def _build_config(max_memory: str) -> str:
    directives = redis.build_redis_directives(max_memory) | {
        "appenddirname": _AOF_FOLDER,
        # A primary that is cut off stops accepting writes at about the time when it is replaced.
        "min-replicas-to-write": 1,
        "min-replicas-max-lag": 5,
        "replica-serve-stale-data": "no",
        # Writes wait for the first replica, so it must not wait for a second one.
        "repl-diskless-sync-delay": 0,
        # After a failover, replicas need no full resync if this backlog covers what they missed.
        "repl-backlog-size": min(int(amount(max_memory)) // 16, _BACKLOG_BYTES),
        "repl-timeout": 30,
    }
    return redis.format_redis_config(directives)


def files(max_memory: pulumi.Input[str]) -> dict[str, pulumi.Input[str]]:
    """Returns the configuration and scripts of servers and Sentinels, keyed by file name."""
    return {
        "redis.conf": derive(_build_config, max_memory),
        **redis.read_shared_scripts(),
        **{script.name: script.read_text() for script in sorted(_SCRIPTS.glob("*.sh"))},
    }


class RedisWithSentinels(Redis):
    """A replicated Redis that is ready when it has a primary and synchronised replicas.

    ``host`` is the first server, whatever its role. The NetworkPolicies allow only the component's own pods, so the
    caller must add ``client_flows`` and DNS.
    """

    def declare_servers(self, name: str, args: RedisArgs) -> None:
        group = _SentinelGroup(name, args, self)
        self.sentinels = group.list_pod_addresses(group.sentinels, SENTINEL_PORT)
        self.primary_name = name
        group.declare_resources()


@dataclass(frozen=True)
class _SentinelGroup:
    name: str
    args: RedisArgs
    parent: pulumi.Resource

    @property
    def servers(self) -> Pods:
        return servers_of(self.name, self.args.namespace)

    @property
    def sentinels(self) -> Pods:
        return sentinels_of(self.name, self.args.namespace)

    @property
    def scripts(self) -> str:
        """The ConfigMap's name. It differs from a single Redis' ConfigMap, because both exist during a switch."""
        return f"{self.name}-scripts"

    def list_pod_addresses(self, pods: Pods, port: int) -> tuple[pulumi.Input[str], ...]:
        return tuple(derive("{}-{}.{}.svc:{}".format, pods.name, index, pods.namespace, port) for index in range(PODS))

    def declare_resources(self) -> None:
        name = self.name
        namespace = self.args.namespace
        server = self._build_server_spec()
        sentinel = self._build_sentinel_spec()
        metadata = metadata_of(name, namespace, name, redis.COMPONENT)
        scripts_metadata = metadata_of(self.scripts, namespace, name, redis.COMPONENT)
        needed = [
            core.ServiceAccount(
                name, metadata=metadata, automount_service_account_token=False, opts=self._child_options()
            ),
            core.ConfigMap(self.scripts, metadata=scripts_metadata, data=server.files, opts=self._child_options()),
            secret(name, metadata, server.secrets, self._child_options()),
            *self._network_policies(),
            # Clients of a single Redis use this Service until they are replaced, and must not reach the new replicas.
            self._declare_pod_service(name, f"{name}-0", server),
            *self._declare_services(self.servers, server),
            *self._declare_services(self.sentinels, sentinel),
        ]
        # Start the Sentinels in parallel: two of them must respond before any server starts.
        sentinels = self.declare_stateful_set(self.sentinels, sentinel, needed, pod_management_policy="Parallel")
        self.declare_stateful_set(self.servers, server, [*needed, sentinels])

    def _network_policies(self) -> Iterator[NetworkPolicy]:
        """Yields the internal policies. Pulumi deletes them last, so a failover still works during a switch to one
        Redis.
        """
        both = (self.servers, self.sentinels)
        flows = list(client_flows(self.name, self.args.namespace, both))
        for pods in both:
            policy_name = f"{pods.name}.peers"
            metadata = metadata_of(policy_name, pods.namespace, self.name, POLICY)
            yield NetworkPolicy(
                policy_name, metadata=metadata, spec=policy_spec(pods, flows), opts=self._child_options()
            )

    def _declare_services(self, pods: Pods, kind: Server) -> Iterator[core.Service]:
        headless = f"{pods.name}-headless"
        metadata = metadata_of(headless, pods.namespace, self.name, kind.component)
        yield core.Service(
            headless, metadata=metadata, spec=service_spec(self.name, kind, "None"), opts=self._child_options()
        )
        for pod in (f"{pods.name}-{ordinal}" for ordinal in range(PODS)):
            yield self._declare_pod_service(pod, pod, kind)

    def _declare_pod_service(self, pod_name: str, pod: str, kind: Server) -> core.Service:
        """Declares a stable address for one pod. Sentinel would treat a new pod address as an additional server."""
        spec = service_spec(self.name, kind)
        spec.selector = selector(self.name, kind.component) | {"statefulset.kubernetes.io/pod-name": pod}
        spec.publish_not_ready_addresses = True
        metadata = metadata_of(pod_name, self.args.namespace, self.name, kind.component, SKIP_AWAIT)
        return core.Service(pod_name, metadata=metadata, spec=spec, opts=self._child_options())

    def declare_stateful_set(
        self, pods: Pods, kind: Server, needed: Sequence[pulumi.Resource], pod_management_policy: str | None = None
    ) -> apps.StatefulSet:
        pod_labels = dict(pods.labels)
        pod = pod_spec(self.name, self.args, kind, self.scripts)
        affinity = off_nodes(self.args.avoid_domain) or core.AffinityArgs()
        affinity.pod_anti_affinity = one_per_node(pod_labels)
        pod.affinity = affinity
        pod.topology_spread_constraints = spread(pod_labels)
        spec = stateful_set_spec(self.name, self.args, kind, f"{pods.name}-headless", pod)
        spec.replicas = PODS
        spec.pod_management_policy = pod_management_policy
        metadata = metadata_of(pods.name, pods.namespace, self.name, kind.component)
        opts = pulumi.ResourceOptions(parent=self.parent, depends_on=needed)
        args = self.args
        if kind.component == SENTINEL:
            # Sentinels hold no data, and a switch to one Redis deletes them.
            args = replace(args, storage=replace(args.storage, protect_data=False))
        stateful_set = declare_stateful_set(pods.name, self.name, args, kind, spec, opts)
        one_at_a_time(pods.name, metadata, pod_labels, self._child_options())
        return stateful_set

    def _build_server_spec(self) -> Server:
        container = self._build_container("server.sh")
        # The Services ignore readiness. It only holds back drains and updates, so it may fail early.
        container.readiness_probe = by_script(f"exec sh {CONFIG_DIR}/server.sh ready", every=10, failures=2)
        return replace(
            redis.server(self.args, self.name),
            files=files(self.args.settings.max_memory),
            grace_seconds=90,
            containers=[container, redis.metrics(self.args, self.name)],
        )

    def _build_sentinel_spec(self) -> Server:
        container = self._build_container("sentinel.sh")
        container.name = SENTINEL
        container.ports = [core.ContainerPortArgs(name=SENTINEL, container_port=SENTINEL_PORT)]
        container.resources = requirements(_SENTINEL_RESOURCES)
        container.readiness_probe = by_connection(SENTINEL, every=5, failures=3)
        return replace(
            self._build_server_spec(),
            component=SENTINEL,
            port=SENTINEL_PORT,
            storage="1Gi",
            grace_seconds=30,
            containers=[container, redis.metrics(self.args, self.name, SENTINEL_PORT)],
        )

    def _build_container(self, script: str) -> core.ContainerArgs:
        run = ["sh", f"{CONFIG_DIR}/{script}"]
        own_name = core.EnvVarSourceArgs(field_ref=core.ObjectFieldSelectorArgs(field_path="metadata.name"))
        group = {
            "SERVERS": derive(" ".join, self.list_pod_addresses(self.servers, PORT)),
            "SENTINELS": derive(" ".join, self.list_pod_addresses(self.sentinels, SENTINEL_PORT)),
            "PRIMARY_NAME": self.name,
            **redis.build_script_variables(self.args),
        }
        container = redis.container(self.args)
        container.command = [*run, "start"]
        container.env = [*plain_env(group), core.EnvVarArgs(name="POD_NAME", value_from=own_name)]
        # A startup probe would delay the readiness probe, but a pod that is still waiting may have to be ready.
        container.startup_probe = None
        container.liveness_probe = by_script(" ".join(["exec", *run, "alive"]), every=60, failures=5)
        stop = core.LifecycleHandlerArgs(exec_=core.ExecActionArgs(command=[*run, "stop"]))
        container.lifecycle = core.LifecycleArgs(pre_stop=stop)
        return container

    def _child_options(self) -> pulumi.ResourceOptions:
        return pulumi.ResourceOptions(parent=self.parent)
