"""``RabbitMQ``: deploys a broker with its operators, or refers to an existing one."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from itertools import chain, count

import pulumi
from pulumi_kubernetes.networking.v1 import NetworkPolicy

from eco2._routing.versions import Version, parse_version, rabbitmq_image_version

from ..engine.checks import as_tuple, check_certificates, check_name, without_mark
from ..engine.errors import SettingsError
from ..engine.inputs import InputList, accepts_inputs, derive, is_plain, validated, when_known
from ..engine.program import current_program
from ..engine.renames import choose_object_name
from ..kubernetes import priority
from ..kubernetes.changes import with_fixed_location
from ..kubernetes.children import name_child, name_shared, when_ready
from ..kubernetes.cluster import Cluster, Images
from ..kubernetes.dns import service_host
from ..kubernetes.flows import EVERY_NAMESPACE, Flow, Namespace, Pods
from ..kubernetes.labels import metadata_of
from ..kubernetes.names import to_label_value, unique_name
from ..kubernetes.namespaces import Namespaces, NamespacesArgs
from ..kubernetes.network import COMPONENT as POLICY
from ..kubernetes.network import Network, NetworkArgs, policy_spec
from ..kubernetes.operators import Operator, OperatorArgs, cluster_operator_args, topology_operator_args
from ..kubernetes.production import warn_if_unmonitored
from ..kubernetes.providers import has_operators, install_once, on_cluster_of, provider_of
from ..kubernetes.resources import Resources
from ..monitoring.brokers import BROKER_METRICS_PORT, watch_brokers
from ..settings.cluster import cluster_from_config
from . import flows
from .allowed_namespaces import ALL, ClientNamespaces, check_existing_broker
from .cluster import AMQP_PORT, AMQPS_PORT, MANAGEMENT_PORT, NEEDED_PLUGINS, Broker, BrokerArgs, BrokerSettings
from .default_image import DefaultImage
from .operators import ClusterReference, load_releases
from .ready import Ready
from .routing_check import current_routing_check

_TYPE = "eco2:rabbitmq:RabbitMQ"
_RESOURCES = Resources(cpu_request="500m", cpu_limit="1", memory_request="2Gi", memory_limit="2Gi")
_LONGEST_NAME = 45
"""The operator's StatefulSet is NAME-server. Kubernetes adds 11 characters to that for a label, which may have 63."""


class RabbitMQ(pulumi.ComponentResource):
    """Runs a RabbitMQ cluster, with its operators and a namespace that denies other traffic.

    Brokers share the operators: see docs/how-to/several-stacks.md.
    """

    name: pulumi.Input[str]
    """The RabbitmqCluster's name."""
    namespace: pulumi.Input[str]
    """The RabbitmqCluster's namespace."""
    cluster: Cluster
    """The ``cluster`` argument."""
    host: pulumi.Input[str]
    """The hostname within the cluster."""
    port: pulumi.Input[int]
    """The AMQP port: 5671 with TLS, else 5672."""
    ca_certificate: pulumi.Input[str]
    """The PEM certificates that clients trust."""
    management_url: pulumi.Input[str]
    """The management API's URL within the cluster."""
    reference: dict[str, pulumi.Input[str]]
    """The ``cluster`` argument for ``Topology`` and ``User``."""
    pods: Pods
    """The brokers, as the server of a ``Flow``."""
    secret_name: pulumi.Output[str]
    """The Secret with the administrator's ``username`` and ``password``."""
    namespaces: Sequence[pulumi.Resource] = ()
    """The ``depends_on`` of a resource that the brokers need, such as ``tls_secret``."""
    version: Version | None = None
    """Internal: None for an existing broker, and for an image that is an Output or has no version in its tag."""
    is_on_any_cluster = False
    """Internal: an existing broker without a provider is on the cluster of whichever app uses it."""
    _clients: ClientNamespaces | None = None
    """Collects the namespaces of the clients, unless the user has listed them."""

    @accepts_inputs
    def __init__(
        self,
        name: str,
        *,
        cluster: Cluster | None = None,
        namespace: pulumi.Input[str] = "",
        replicas: int = 1,
        storage: pulumi.Input[str] = "10Gi",
        resources: Resources = _RESOURCES,
        plugins: InputList[str] = (),
        additional_config: pulumi.Input[str | None] = "",
        tls_secret: pulumi.Input[str] = "",
        tls_ca: pulumi.Input[str] = "",
        delay_start_seconds: pulumi.Input[int] = 3,
        termination_grace_seconds: pulumi.Input[int] = 60,
        allowed_namespaces: InputList[str] | None = None,
        install_operators: bool = True,
        operators_namespace: pulumi.Input[str] = flows.OPERATORS_NAMESPACE,
        create_namespaces: bool = True,
        opts: pulumi.ResourceOptions | None = None,
    ) -> None:
        """
        Args:
            name: The name of the RabbitmqCluster and its Service.
            cluster: The broker's apps use it too. Defaults to the stack's settings.
            namespace: Defaults to ``name``.
            replicas: An odd number of brokers, each on its own node.
            storage: Each broker's volume, at least twice its memory limit.
            resources: The CPU and memory of each broker.
            plugins: Further plugins, such as ``rabbitmq_shovel``.
            additional_config: Overriding lines for rabbitmq.conf. An unknown key keeps the broker from starting.
                Include no password, because they are stored in a ConfigMap.
            tls_secret: Your Secret with ``tls.crt`` and ``tls.key`` for ``NAME.NAMESPACE.svc``. AMQP then accepts only
                TLS. The management API, metrics and traffic between brokers stay unencrypted.
            tls_ca: The PEM certificates of the CA that signed ``tls.crt``.
            delay_start_seconds: How long a broker waits for its DNS name before it starts.
            termination_grace_seconds: How long a stopping broker may take. The minimum is 30.
            allowed_namespaces: The namespaces that may declare users, including administrators, and queues. ``None``
                allows this program's apps, and ``["*"]`` allows all. For an app of another stack, list the namespaces
                of all apps. Delete a namespace's objects before you remove it.
            install_operators: Installs both operators. They stay when the broker is removed.
            operators_namespace: The topology operator's namespace, if ``install_operators`` is ``False``.
            create_namespaces: If ``False``, the brokers' and operators' namespaces must exist and allow the traffic.
        """
        cluster = cluster or cluster_from_config()
        resource_name = name
        name = choose_object_name(_TYPE, name, opts)
        self._set_connection_details(name, namespace or name, cluster, tls_ca)
        self._allowed, operators_namespace = validated(_check_namespaces, allowed_namespaces, operators_namespace)
        self._has_policies = create_namespaces
        self._own_class = priority.priority_class_to_create(cluster, self.namespace) if create_namespaces else ""
        settings = BrokerSettings(
            node_domain=cluster.node_domain,
            replicas=replicas,
            storage=storage,
            delay_start_seconds=delay_start_seconds,
            termination_grace_seconds=termination_grace_seconds,
            tls_secret=tls_secret,
            tls_ca=tls_ca,
            **vars(resources),
        )
        if install_operators:
            _check_installation(operators_namespace)
        if install_operators and (installed_version := load_releases(cluster.operators).topology.version):
            self.reference = ClusterReference(name, self.namespace, installed_version)
        super().__init__(_TYPE, resource_name, *with_fixed_location(opts, host=self.host))
        images, confirmed = self._choose_images(name)
        broker = BrokerArgs(
            namespace=self.namespace,
            settings=settings,
            images=images,
            storage=priority.with_default_priority_class(cluster, self._own_class),
            user_namespaces=self._choose_allowed_namespaces(name),
            plugins=derive(_add_needed_plugins, plugins),
            additional_config=additional_config,
        )
        current_routing_check().add_broker(self.reference, broker)
        is_installer = install_operators and not has_operators(self, flows.OPERATORS_NAMESPACE)
        names = (self.namespace, *([operators_namespace] if is_installer else []))
        rows = self._list_network_flows(install_operators, operators_namespace)
        closed = [self._isolate_namespaces(name, names, rows)] if create_namespaces else []
        installed = self._install_operators(closed) if install_operators else []
        # Clients wait for all children of the broker, which include the topology operator only in the installer.
        needed = self._child_options([*closed, *(installed[:1] if is_installer else installed)])
        Broker(name, broker, pulumi.ResourceOptions.merge(needed, confirmed))
        watch_brokers(
            name, namespace=self.namespace, replicas=replicas, cluster=cluster, opts=self._child_options(closed)
        )
        self._export_outputs()

    @staticmethod
    @accepts_inputs
    def existing(
        name: pulumi.Input[str],
        *,
        namespace: pulumi.Input[str],
        cluster: Cluster | None = None,
        tls_ca: pulumi.Input[str | None] = "",
        network_policies: bool = False,
        opts: pulumi.ResourceOptions | None = None,
    ) -> "RabbitMQ":
        """Refers to a RabbitmqCluster that this program neither changes nor monitors. Both operators must be installed.

        Its annotation ``rabbitmq.com/topology-allowed-namespaces`` must list the namespace of each ``CeleryApp``.
        Monitoring the apps needs RabbitMQ 4, and its port 15692 without TLS.

        Args:
            name: The RabbitmqCluster's name.
            namespace: The RabbitmqCluster's namespace.
            cluster: The broker's apps use it. Defaults to the stack's settings.
            tls_ca: The PEM certificates of the brokers' CA. If empty, clients do not use TLS.
            network_policies: Set this only if NetworkPolicies already protect the brokers, as with a ``RabbitMQ`` of
                another stack. Each app then adds one for itself.
        """
        return ExistingRabbitMQ(name, namespace, cluster or cluster_from_config(), tls_ca, network_policies, opts)

    @accepts_inputs
    def admit(
        self, name: str, namespace: pulumi.Input[str], flows: Iterable[Flow], opts: pulumi.ResourceOptions | None = None
    ) -> list[pulumi.Resource]:
        """Allows clients to connect, and returns the resources that they must wait for. ``CeleryApp`` calls this for
        you.

        Args:
            name: A name that is unique in the clients' namespace.
            namespace: The namespace of their ``User`` objects.
            flows: Their connections. Only those to ``pods`` count.
        """
        fallback = f"{name}.{namespace if is_plain(namespace) else ''}.{self.pulumi_resource_name}"
        servers = [] if self.is_on_any_cluster else [self]
        return self.allow_clients(name, namespace, flows, on_cluster_of(servers, name, opts), fallback)

    def allow_clients(
        self,
        name: str,
        namespace: pulumi.Input[str],
        flows: Iterable[Flow],
        opts: pulumi.ResourceOptions,
        fallback: str,
    ) -> list[pulumi.Resource]:
        """Internal: declares the clients' policy. ``fallback`` is its Pulumi name if the usual one is an Output."""
        self._allow_namespace(name, namespace, opts)
        namespace, *_ = validated(_check_allowed, namespace, name, self.reference, self._allowed)
        rows = [flow for flow in flows if flow.server == self.pods]
        if not rows or not self._has_policies:
            return []
        policy_name = derive(unique_name, self.name, namespace, name)
        after = pulumi.ResourceOptions.merge(opts, pulumi.ResourceOptions(depends_on=[self]))
        return [
            NetworkPolicy(
                *name_child(derive("{}-{}".format, self.namespace, policy_name), fallback, after),
                metadata=metadata_of(policy_name, self.namespace, to_label_value(name), POLICY),
                spec=policy_spec(self.pods, rows),
            )
        ]

    def _choose_images(self, name: str) -> tuple[Images, pulumi.ResourceOptions | None]:
        """Sets ``version``. Returns the images, and the options that make the broker wait for the check of its own."""
        images, confirmed = self.cluster.images, None
        if not images.rabbitmq:
            default = DefaultImage(name, self.namespace)
            images = replace(images, rabbitmq=default.image)
            confirmed = pulumi.ResourceOptions(depends_on=default.confirm(self))
        self.version = rabbitmq_image_version(images.rabbitmq) if isinstance(images.rabbitmq, str) else None
        return images, confirmed

    def _choose_allowed_namespaces(self, name: str) -> InputList[str]:
        if self._allowed is not None:
            return self._allowed
        self._clients = ClientNamespaces(self, name, self.namespace)
        return self._clients.names

    def _allow_namespace(self, client: str, namespace: pulumi.Input[str], opts: pulumi.ResourceOptions) -> None:
        if self._clients:
            self._clients.add(client, namespace)

    def _set_connection_details(
        self, name: pulumi.Input[str], namespace: pulumi.Input[str], cluster: Cluster, tls_ca: pulumi.Input[str | None]
    ) -> None:
        name, namespace, tls_ca = validated(_check_connection, name, namespace, tls_ca)
        self.name = name
        self.namespace = namespace
        self.cluster = cluster
        warn_if_unmonitored(cluster)
        self.host = service_host(name, namespace)
        self.port = derive(lambda pem: AMQPS_PORT if pem else AMQP_PORT, tls_ca)
        self.ca_certificate = derive(without_mark, tls_ca or "")
        self.management_url = derive("http://{}:{}/".format, self.host, MANAGEMENT_PORT)
        self.reference = ClusterReference(name, namespace, parse_version(cluster.operators.topology_version))
        self.pods = flows.pods_of_brokers(name, namespace)

    def _export_outputs(self) -> None:
        self.secret_name = when_ready(self, derive("{}-default-user".format, self.name))
        self.register_outputs({"host": self.host})

    def _install_operators(self, needed: Sequence[pulumi.Resource]) -> list[pulumi.Resource]:
        """Returns both operators, the cluster operator first. Their names never include the broker's."""
        pinned = self.cluster.operators
        images = self.cluster.images

        def declare(name: str, args: OperatorArgs) -> pulumi.Resource:
            name, opts = name_shared(name, self._child_options(needed))
            return Operator(name, args, opts)

        def install() -> list[pulumi.Resource]:
            return [
                declare("cluster-operator", cluster_operator_args(pinned, images)),
                declare("topology-operator", topology_operator_args(pinned, images)),
            ]

        settings = (pinned.cluster_sha256, pinned.topology_sha256, pinned.topology_webhooks)
        return install_once(self, flows.OPERATORS_NAMESPACE, settings, install)

    def _isolate_namespaces(
        self, name: str, names: Sequence[pulumi.Input[str]], rows: Iterable[Flow]
    ) -> pulumi.Resource:
        names = tuple(dict.fromkeys(names))
        home = self.namespace
        args = NamespacesArgs(protect=self.cluster.protect_data, names=names, home=home, priority_class=self._own_class)
        self.namespaces = [Namespaces(name, args, self._child_options([]))]
        network = NetworkArgs(flows=tuple(rows), dns=self.cluster.dns, names=names, home=home)
        return Network(name, network, self._child_options(self.namespaces))

    def _list_network_flows(self, own_operators: bool, operators_namespace: pulumi.Input[str]) -> Iterator[Flow]:
        """Yields the flows. An existing operator is selected by namespace, because its labels depend on its chart."""
        operator = flows.TOPOLOGY_OPERATOR if own_operators else Namespace(operators_namespace)
        yield from flows.of_brokers(self.cluster, self.pods, operator)
        if own_operators:
            releases = load_releases(self.cluster.operators)
            yield from flows.of_operators(self.cluster, releases)
            for brokers in (self.pods, EVERY_NAMESPACE):
                yield from flows.from_cluster_operator(releases, brokers)
            yield flows.TO_OTHER_BROKERS
        if self.cluster.prometheus_namespace:
            yield Flow(Namespace(self.cluster.prometheus_namespace), self.pods, (BROKER_METRICS_PORT,))

    def _child_options(self, needed: Sequence[pulumi.Resource]) -> pulumi.ResourceOptions:
        return pulumi.ResourceOptions(parent=self, depends_on=list(needed))


class ExistingRabbitMQ(RabbitMQ):
    """Has a broker's connection details, and declares no Kubernetes object."""

    def __init__(
        self,
        name: pulumi.Input[str],
        namespace: pulumi.Input[str],
        cluster: Cluster,
        tls_ca: pulumi.Input[str | None],
        has_policies: bool,
        opts: pulumi.ResourceOptions | None,
    ) -> None:
        self._set_connection_details(name, namespace, cluster, tls_ca)
        self._allowed = None
        self._has_policies = has_policies
        current_routing_check().add_broker(self.reference, None)
        resource_name = _name_reference(name, namespace)
        pulumi.ComponentResource.__init__(self, _TYPE, resource_name, None, opts)
        self.is_on_any_cluster = provider_of(self) is None
        self._may_change = bool(opts and (opts.depends_on or opts.parent))
        if self._may_change:
            Ready(resource_name, self)
        self._export_outputs()

    def _allow_namespace(self, client: str, namespace: pulumi.Input[str], opts: pulumi.ResourceOptions) -> None:
        """Does not check a broker that waits for other resources, because this update may change its annotation."""
        if not self._may_change:
            check_existing_broker(self.reference, client, namespace, opts)


def _name_reference(name: pulumi.Input[str], namespace: pulumi.Input[str]) -> str:
    """Returns an unused Pulumi name for an existing broker. It has no objects, so its name may change."""
    usual = "/".join(part if isinstance(part, str) else "existing" for part in (namespace, name))
    taken = current_program().names
    candidates = chain([usual], (f"{usual}/{number}" for number in count(2)))
    unused = next(candidate for candidate in candidates if (_TYPE, candidate) not in taken)
    taken.add((_TYPE, unused))
    return unused


def _add_needed_plugins(plugins: Sequence[str]) -> Sequence[pulumi.Input[str]]:
    return tuple(dict.fromkeys((*NEEDED_PLUGINS, *as_tuple("plugins", plugins))))


def _check_connection(name: object, namespace: object, tls_ca: object) -> None:
    check_name("The broker's name", name, _LONGEST_NAME)
    check_name("namespace", namespace)
    if tls_ca:
        check_certificates("tls_ca", tls_ca)


def _check_namespaces(allowed: Sequence[str] | None, operators_namespace: object) -> None:
    check_name("operators_namespace", operators_namespace)
    if allowed is not None and not isinstance(allowed, pulumi.Output):
        for namespace in as_tuple("allowed_namespaces", allowed):
            if namespace != ALL:
                check_name("Each of allowed_namespaces", namespace)


@when_known
def _check_allowed(namespace: str, client: str, broker: Mapping[str, str], allowed: Sequence[str] | None) -> None:
    if allowed is not None and ALL not in allowed and namespace not in (broker["namespace"], *allowed):
        raise SettingsError(f"{client} needs {namespace!r} in allowed_namespaces of the broker {broker['name']}.")


def _check_installation(operators_namespace: object) -> None:
    if operators_namespace != flows.OPERATORS_NAMESPACE:
        raise SettingsError(
            f"operators_namespace needs install_operators=False: the manifests install the operators in "
            f"{flows.OPERATORS_NAMESPACE}."
        )
