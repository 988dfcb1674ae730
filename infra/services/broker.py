"""Eco²'s broker, and its vhost and users."""

from collections import defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

import pulumi

from ..application import SERVICES, model_timeout
from ..application import topology as app_topology
from ..config.settings import Settings
from ..library.kubernetes import priority
from ..library.kubernetes.cluster import Cluster
from ..library.kubernetes.flows import Flow
from ..library.rabbitmq.cluster import PLUGINS
from ..library.rabbitmq.component import RabbitMQ
from ..library.rabbitmq.topology import Topology
from ..library.rabbitmq.trust import BrokerTrust, BrokerTrustArgs
from ..library.rabbitmq.users import User
from . import namespaces
from .topology import TopologyArgs, UserArgs

CLUSTER = "eco2-rabbitmq"
"""The RabbitmqCluster's name, by which the operator labels its pods."""

_WITHOUT_PARENT = ("eco2:operators:Operator", "eco2:rabbitmq:Broker")
"""Component types that have no parent in the state of stacks from earlier releases."""


def after(*needed: pulumi.Resource) -> pulumi.ResourceOptions:
    """Returns options that create a resource after ``needed`` is ready, and destroy it first."""
    return pulumi.ResourceOptions(depends_on=list(needed))


def declare_broker(config: Settings, *needed: pulumi.Resource) -> RabbitMQ:
    """Declares RabbitMQ. The stack declares its namespaces, NetworkPolicies and monitors separately."""
    settings = config.rabbitmq
    if settings.existing:
        return RabbitMQ.existing(
            settings.existing,
            namespace=settings.existing_namespace,
            cluster=Cluster(operators=config.operators),
            tls_ca=settings.tls_ca,
            network_policies=settings.existing_has_policies,
            opts=after(*needed),
        )
    cluster = Cluster(
        images=config.images,
        operators=config.operators,
        storage_class=config.storage.storage_class,
        protect_data=config.storage.protect_data,
        priority_class=config.storage.priority_class or priority.ECO2,
        node_domain=settings.node_domain,
    )
    return RabbitMQ(
        CLUSTER,
        cluster=cluster,
        namespace=namespaces.RABBITMQ,
        replicas=settings.replicas,
        storage=settings.storage,
        resources=settings.resources,
        plugins=PLUGINS,
        tls_secret=settings.tls_secret,
        tls_ca=settings.tls_ca,
        delay_start_seconds=settings.delay_start_seconds,
        termination_grace_seconds=settings.termination_grace_seconds,
        allowed_namespaces=sorted({service.namespace for service in SERVICES}),
        install_operators=settings.own_operators,
        create_namespaces=False,
        opts=pulumi.ResourceOptions(depends_on=list(needed), transformations=[_with_former_urn]),
    )


def _with_former_urn(args: pulumi.ResourceTransformationArgs) -> pulumi.ResourceTransformationResult | None:
    """Aliases the former URN, or Pulumi would delete an older stack's broker. Child resources inherit the alias."""
    if args.type_ not in _WITHOUT_PARENT:
        return None
    alias = pulumi.ResourceOptions(aliases=[pulumi.Alias(parent=pulumi.ROOT_STACK_RESOURCE)])
    return pulumi.ResourceTransformationResult(args.props, pulumi.ResourceOptions.merge(args.opts, alias))


@dataclass(frozen=True, kw_only=True)
class Messaging:
    users: Mapping[str, User]
    """The RabbitMQ users, keyed by service name."""
    ready: Sequence[pulumi.Resource]
    """The resources that the broker's clients must depend on."""


def declare_messaging(config: Settings, broker: RabbitMQ, flows: Sequence[Flow], network: pulumi.Resource) -> Messaging:
    """Declares the vhost, its queues, a user for each service, and the clients' network access."""
    # In the namespace of an existing broker, the objects' short names could already be in use.
    home = namespaces.SCAN if config.rabbitmq.existing else broker.namespace
    topology = Topology(
        "topology",
        TopologyArgs(
            namespace=home,
            cluster=broker.reference,
            definitions=model_timeout.fit_queues(
                app_topology.ECO2, app_topology.SCAN_TASKS, config.model.timeout_seconds
            ),
            protect=config.storage.protect_data,
            helpers=_find_exclusive_retry_queues(),
        ),
        after(broker, network),
    )
    users = {
        service.name: User(service.name, UserArgs(service=service, cluster=broker.reference), after(topology.vhost))
        for service in SERVICES
    }
    certificates = BrokerTrustArgs(namespaces=namespaces.APP, certificates=broker.ca_certificate)
    trust = BrokerTrust("broker-trust", certificates, after(network))
    return Messaging(users=users, ready=[topology, *users.values(), trust, *broker.admit("eco2", home, flows)])


def _find_exclusive_retry_queues() -> dict[str, str]:
    """Returns the retry queues that only one work queue uses, each with that work queue."""
    users: defaultdict[str, set[str]] = defaultdict(set)
    for task in app_topology.TASKS:
        for retry in task.delays:
            users[retry.name].add(task.queue)
    return {retry: min(queues) for retry, queues in users.items() if len(queues) == 1}
