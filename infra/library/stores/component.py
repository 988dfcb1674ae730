"""``Redis``: a persistent Redis with its namespace, NetworkPolicies and password."""

from collections.abc import Iterator, Sequence

import pulumi

from ..engine.checks import as_tuple, check_name, check_password
from ..engine.errors import SettingsError
from ..engine.inputs import accepts_inputs, derive, validated, when_known
from ..engine.renames import choose_object_name
from ..kubernetes import priority
from ..kubernetes.changes import with_fixed_location
from ..kubernetes.children import when_ready
from ..kubernetes.cluster import Cluster
from ..kubernetes.dns import service_host
from ..kubernetes.flows import Flow, Namespace
from ..kubernetes.labels import metadata_of
from ..kubernetes.namespaces import Namespaces, NamespacesArgs
from ..kubernetes.network import Network, NetworkArgs
from ..kubernetes.passwords import persistent_password
from ..kubernetes.probes import METRICS
from ..kubernetes.resources import quantity
from ..monitoring.stores import monitor_redis
from ..settings.cluster import cluster_from_config
from . import redis, replicated
from .connections import Store, Variable

_TYPE = "eco2:redis:Installation"
_MIN_MEMORY = "64Mi"


class Redis(Store):
    """Runs a persistent Redis, in a namespace that denies other traffic. It never evicts keys, so give cache entries a
    timeout.

    In ``uses``, it provides the URL ``redis://:{password}@{host}:{port}/0``. With ``high_availability``, use ``format``
    instead, and see docs/explanation/failover.md.
    """

    namespace: pulumi.Input[str]
    """The servers' namespace."""
    host: pulumi.Input[str]
    """The hostname. With ``high_availability``, ask the ``sentinels`` instead."""
    port: int
    """The servers' port."""
    sentinels: tuple[pulumi.Input[str], ...]
    """The Sentinels, as ``host:port``."""
    primary_name: str
    """The primary's name among the Sentinels."""
    password: pulumi.Output[str]
    """The password of servers and Sentinels."""
    service_name: pulumi.Output[str]
    """The Service behind ``host``."""
    secret_name: pulumi.Output[str]
    """The Secret with the key ``password``."""
    url_template = "redis://:{password}@{host}:{port}/0"

    @accepts_inputs
    def __init__(
        self,
        name: str,
        *,
        password: pulumi.Input[str] | None = None,
        clients: Sequence[pulumi.Input[str]] = (),
        high_availability: bool = False,
        cluster: Cluster | None = None,
        namespace: pulumi.Input[str] = "",
        memory: pulumi.Input[str] = "512Mi",
        storage: pulumi.Input[str] = "2Gi",
        create_namespace: bool = True,
        opts: pulumi.ResourceOptions | None = None,
    ) -> None:
        """
        Args:
            name: The StatefulSet's name.
            password: At least 16 characters. ``None`` generates one.
            clients: The namespaces that may connect, besides the apps that use it.
            high_availability: Runs three servers and three Sentinels on three nodes. The volumes then contain the
                password.
            cluster: Defaults to the stack's settings.
            namespace: Defaults to ``name``.
            memory: Each server's memory. Redis refuses writes when the data fills half of it.
            storage: Each server's volume, at least twice ``memory``.
            create_namespace: If ``False``, only Redis' own pods get NetworkPolicies.
        """
        cluster = cluster or cluster_from_config()
        resource_name = name
        name = choose_object_name(_TYPE, name, opts)
        _, self.namespace, clients = validated(_check_names, name, namespace or name, clients)
        memory, storage = validated(_check_sizes, memory, storage)
        self.host = service_host(name, self.namespace)
        self.port = redis.PORT
        if isinstance(password, str):
            _validate_password(password)
        own_class = priority.priority_class_to_create(cluster, self.namespace) if create_namespace else ""
        super().__init__(_TYPE, resource_name, *with_fixed_location(opts, host=self.host))
        space = NamespacesArgs(
            names=[self.namespace], home=self.namespace, protect=cluster.protect_data, priority_class=own_class
        )
        namespaces = [Namespaces(name, space, self._child_options())] if create_namespace else []
        given = self._generate_password(name, namespaces, cluster) if password is None else password
        self.password = pulumi.Output.secret(given).apply(_validate_password)
        args = redis.RedisArgs(
            namespace=self.namespace,
            images=cluster.images,
            storage=priority.with_default_priority_class(cluster, own_class),
            avoid_domain=cluster.node_domain,
            settings=_build_redis_settings(self.password, memory, storage),
        )
        servers = replicated.servers_of(name, self.namespace)
        sentinels = replicated.sentinels_of(name, self.namespace)
        flows = [
            flow
            for flow in self._list_network_flows(name, clients, cluster)
            if high_availability or flow.server != sentinels
        ]
        closed = [self.namespace] if create_namespace else []
        network_args = NetworkArgs(flows=flows, names=closed, home=self.namespace, dns=cluster.dns)
        network = Network(name, network_args, self._child_options(*namespaces))
        if not create_namespace:
            network.isolate_pods([servers, sentinels] if high_availability else [servers])
        store = (replicated.RedisWithSentinels if high_availability else redis.Redis)(
            name, args, self._child_options(network)
        )
        self.service_name = self.secret_name = when_ready(store, name)
        self.sentinels = store.sentinels
        self.primary_name = store.primary_name
        self.server_ports = {servers: self.port}
        self.template_fields = {"host": self.host, "port": str(self.port)}
        if high_availability:
            self.server_ports = {servers: self.port, sentinels: replicated.SENTINEL_PORT}
            self.template_fields = {"sentinels": derive(",".join, self.sentinels), "primary_name": self.primary_name}
        monitor_redis(
            name,
            servers=servers,
            sentinels=sentinels if high_availability else None,
            pods=replicated.PODS,
            cluster=cluster,
            opts=self._child_options(*namespaces),
            with_rewrites=True,
        )
        self.register_outputs({"host": self.host})

    def as_env_variable(self) -> Variable:
        """Internal: returns the URL, which exists only without Sentinels."""
        if self.sentinels:
            raise SettingsError(
                f"The Redis {self.primary_name} has high_availability, so no single URL leads to its primary: give "
                'uses its format("{sentinels}"), format("{primary_name}") and format("{password}").'
            )
        return super().as_env_variable()

    def _generate_password(
        self, name: str, namespaces: Sequence[pulumi.Resource], cluster: Cluster
    ) -> pulumi.Output[str]:
        metadata = metadata_of(f"{name}-password", self.namespace, name, redis.COMPONENT)
        return persistent_password(
            f"{name}-password", metadata, self._child_options(*namespaces), protect=cluster.protect_data
        )

    def _list_network_flows(self, name: str, clients: Sequence[pulumi.Input[str]], cluster: Cluster) -> Iterator[Flow]:
        yield from replicated.client_flows(name, self.namespace, map(Namespace, clients))
        if cluster.prometheus_namespace:
            for pods_of in (replicated.servers_of, replicated.sentinels_of):
                yield Flow(Namespace(cluster.prometheus_namespace), pods_of(name, self.namespace), (METRICS.number,))

    def _child_options(self, *needed: pulumi.Resource) -> pulumi.ResourceOptions:
        return pulumi.ResourceOptions(parent=self, depends_on=list(needed))


def _check_names(name: str, namespace: pulumi.Input[str], clients: Sequence[pulumi.Input[str]]) -> None:
    check_name("The name of a Redis", name, replicated.LONGEST_NAME)
    check_name("namespace", namespace)
    for client in as_tuple("clients", clients):
        check_name("Each of clients", client)


@when_known
def _check_sizes(memory: str, storage: str) -> None:
    limit = quantity("memory", memory)
    if limit < quantity("memory", _MIN_MEMORY):
        raise SettingsError(f"memory must be {_MIN_MEMORY} or more (got {memory}).")
    if quantity("storage", storage) < redis.VOLUME_FACTOR * limit / 2:
        raise SettingsError(
            f"storage ({storage}) must be twice memory ({memory}) or more, or Redis cannot rewrite its files. Raise "
            f"storage to {redis.format_min_storage(limit / 2)}, or lower memory."
        )


def _build_redis_settings(
    password: pulumi.Output[str], memory: pulumi.Input[str], storage: pulumi.Input[str]
) -> redis.RedisSettings:
    return redis.RedisSettings(
        password=password,
        storage=storage,
        max_memory=redis.half_of(memory),
        cpu_request="50m",
        cpu_limit="1",
        memory_request=memory,
        memory_limit=memory,
    )


def _validate_password(password: str) -> str:
    check_password("password", password)
    return password
