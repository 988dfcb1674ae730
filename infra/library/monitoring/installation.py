"""prometheus-operator, a Prometheus and an Alertmanager, for a cluster that has none of them."""

from collections.abc import Sequence
from dataclasses import replace
from typing import cast

import pulumi

from ..engine.checks import at_least, check_name, check_ports
from ..engine.inputs import InputList, accepts_inputs, derive, validated
from ..engine.renames import choose_object_name
from ..kubernetes import priority
from ..kubernetes.changes import with_fixed_location
from ..kubernetes.children import Named, name_child, when_ready
from ..kubernetes.cluster import Cluster
from ..kubernetes.flows import EVERY_NAMESPACE, Addresses, Flow, Pods, pods_of
from ..kubernetes.namespaces import Namespaces, NamespacesArgs
from ..kubernetes.network import Network, NetworkArgs
from ..kubernetes.operators import Operator
from ..kubernetes.probes import METRICS
from ..kubernetes.production import warn_about_missing_receivers
from ..kubernetes.resources import Resources, check_quantity
from ..settings.cluster import cluster_from_config
from . import alertmanager
from .brokers import BROKER_METRICS_PORT
from .operator import operator_args
from .prometheus import PORT, Prometheus, PrometheusArgs, PrometheusSettings
from .receivers import AlertReceivers
from .stores import POSTGRES_METRICS_PORT
from .targets import ALERTMANAGER, OPERATOR, PROMETHEUS
from .tasks import FLOWER_PORT

_TYPE = "eco2:monitoring:Monitoring"
_RESOURCES = Resources(cpu_request="100m", cpu_limit="1", memory_request="256Mi", memory_limit="1Gi")


class Monitoring(pulumi.ComponentResource):
    """Installs prometheus-operator and Prometheus, without Grafana. Use it at most once per cluster.

    Another stack can use it by setting ``prometheus_namespace``, so Prometheus may list the pods and Services of every
    namespace. See docs/how-to/monitoring.md.
    """

    cluster: Cluster
    """Pass this to the components that you want to monitor."""
    namespace: str
    """The namespace of Prometheus."""
    url: pulumi.Output[str]
    """Prometheus' URL within the cluster. A client needs a NetworkPolicy of yours."""

    @accepts_inputs
    def __init__(
        self,
        name: str,
        *,
        cluster: Cluster | None = None,
        storage: pulumi.Input[str] = "10Gi",
        retention_days: pulumi.Input[int] = 15,
        resources: Resources = _RESOURCES,
        metrics_ports: InputList[int] = (),
        receivers: AlertReceivers | None = None,
        replicas: int = 1,
        opts: pulumi.ResourceOptions | None = None,
    ) -> None:
        """
        Args:
            name: The namespace to create.
            cluster: Defaults to the stack's settings.
            storage: Prometheus' volume. The oldest data is deleted when it is 80 % full.
            retention_days: How many days metrics are kept.
            resources: The CPU and memory of Prometheus.
            metrics_ports: The pod ports that your own ServiceMonitors scrape.
            receivers: Installs Alertmanager with these receivers.
            replicas: The number of Prometheus pods and of Alertmanager pods.
        """
        cluster = cluster or cluster_from_config()
        resource_name = name
        name = choose_object_name(_TYPE, name, opts)
        _, storage, retention_days, resources, metrics_ports = validated(
            _check_arguments, name, storage, retention_days, resources, metrics_ports
        )
        at_least(1)("Monitoring's replicas", replicas)
        if receivers is None:
            warn_about_missing_receivers(cluster)
        settings = PrometheusSettings(
            release=cluster.prometheus_release,
            manifest=cluster.prometheus_manifest,
            sha256=cluster.prometheus_sha256,
            version=cluster.prometheus_version,
            retention_days=retention_days,
            storage=storage,
            **vars(resources),
        )
        pinned = operator_args(settings, cluster.images, name, alertmanager=receivers is not None)
        super().__init__(_TYPE, resource_name, *with_fixed_location(opts, namespace=name))
        own_class = priority.priority_class_to_create(cluster, name)
        volumes = priority.with_default_priority_class(cluster, own_class)
        namespace_args = NamespacesArgs(names=(name,), protect=cluster.protect_data, priority_class=own_class)
        space = Namespaces(name, namespace_args, self._child_options())
        flows = _list_egress_flows(name, cluster, metrics_ports)
        if receivers is not None:
            flows += tuple(alertmanager.list_network_flows(name, receivers, replicas))
        network = Network(name, NetworkArgs(flows=flows, names=(name,), dns=cluster.dns), self._child_options(space))
        self.namespace = name
        child_name, child = self._name_child(OPERATOR, network)
        operator = Operator(child_name, pinned, child)
        server = PrometheusArgs(
            namespace=name,
            settings=settings,
            images=cluster.images,
            storage=volumes,
            object_name=PROMETHEUS,
            watched=(),
            watches_cluster=True,
            avoid_domain=cluster.node_domain,
            replicas=replicas,
            alertmanager=receivers is not None,
        )
        child_name, child = self._name_child(PROMETHEUS, operator, network)
        self.url = when_ready(Prometheus(child_name, server, child), f"http://{PROMETHEUS}.{name}.svc:{PORT}")
        if receivers is not None:
            sender = alertmanager.AlertmanagerArgs(
                namespace=name,
                receivers=receivers,
                replicas=replicas,
                version=cluster.alertmanager_version,
                images=cluster.images,
                storage=volumes,
                avoid_domain=cluster.node_domain,
                release=cluster.prometheus_release,
                runbooks=cluster.runbooks,
            )
            child_name, child = self._name_child(ALERTMANAGER, operator, network)
            alertmanager.Alertmanager(sender, child, child_name)
        self.cluster = replace(cluster, prometheus_namespace=name, prometheus_operator=operator)
        self.register_outputs({})

    def _name_child(self, usual: str, *needed: pulumi.Resource) -> Named:
        return name_child(usual, f"{self.namespace}-{usual}", self._child_options(*needed), is_unique=False)

    def _child_options(self, *needed: pulumi.Resource) -> pulumi.ResourceOptions:
        return pulumi.ResourceOptions(parent=self, depends_on=list(needed))


def _check_arguments(
    name: str, storage: pulumi.Input[str], retention_days: pulumi.Input[int], resources: Resources, ports: Sequence[int]
) -> None:
    check_name("The name of Monitoring", name)
    check_quantity("Monitoring's storage", storage)
    at_least(1)("Monitoring's retention_days", retention_days)
    for field, value in vars(resources).items():
        check_quantity(f"Monitoring's resources.{field}", value)
    if ports:
        check_ports("Monitoring's metrics_ports", ports)


def _list_egress_flows(namespace: str, cluster: Cluster, metrics_ports: InputList[int]) -> tuple[Flow, ...]:
    """Returns the outgoing flows. Each scrape target allows the incoming side itself."""
    server = pods_of(namespace, PROMETHEUS, PROMETHEUS)
    operator = Pods(namespace, OPERATOR, (("app.kubernetes.io/name", OPERATOR),))
    always = (BROKER_METRICS_PORT, cast(int, METRICS.number), POSTGRES_METRICS_PORT, FLOWER_PORT)
    return (
        Flow(server, EVERY_NAMESPACE, derive(lambda ports: tuple(sorted({*always, *ports})), metrics_ports)),
        *(Flow(client, Addresses(cluster.api_cidrs), cluster.api_ports) for client in (server, operator)),
    )
