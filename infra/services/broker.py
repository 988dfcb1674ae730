"""Eco²'s broker, and its vhost and users."""

from collections import defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

import pulumi

from ..application import model_timeout
from ..application import topology as app_topology
from ..config.settings import Settings
from ..library.engine import resource_types
from ..library.kubernetes.flows import Flow
from ..library.rabbitmq.cluster import PLUGINS
from ..library.rabbitmq.component import RabbitMQ
from ..library.rabbitmq.definitions import Binding, Definitions, Exchange, Policy, Queue, Rights
from ..library.rabbitmq.topology import Topology, TopologyArgs
from ..library.rabbitmq.trust import BrokerTrust, BrokerTrustArgs
from ..library.rabbitmq.users import User, UserArgs
from . import namespaces

CLUSTER = "eco2-rabbitmq"
"""The RabbitmqCluster's name, by which the operator labels its pods."""

_WITHOUT_PARENT = (resource_types.OPERATOR, resource_types.BROKER)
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
            cluster=config.cluster,
            tls_ca=settings.tls_ca,
            network_policies=settings.existing_has_policies,
            opts=after(*needed),
        )
    return RabbitMQ(
        CLUSTER,
        cluster=config.cluster,
        namespace=namespaces.RABBITMQ,
        replicas=settings.replicas,
        storage=settings.storage,
        resources=settings.resources,
        plugins=PLUGINS,
        tls_secret=settings.tls_secret,
        tls_ca=settings.tls_ca,
        delay_start_seconds=settings.delay_start_seconds,
        termination_grace_seconds=settings.termination_grace_seconds,
        allowed_namespaces=sorted({service.namespace for service in app_topology.SERVICES}),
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
    fitted = model_timeout.fit_queues(app_topology.ECO2, app_topology.SCAN_TASKS, config.model.timeout_seconds)
    topology = Topology(
        "topology",
        TopologyArgs(
            namespace=home,
            cluster=broker.reference,
            definitions=convert_topology(fitted),
            qualified_names=False,
            protect=config.storage.protect_data,
            helpers=_find_exclusive_retry_queues(),
        ),
        after(broker, network),
    )
    users = {
        service.name: User(service.name, build_user_args(service, broker.reference), after(topology.vhost))
        for service in app_topology.SERVICES
    }
    certificates = BrokerTrustArgs(namespaces=namespaces.APP, certificates=broker.ca_certificate)
    trust = BrokerTrust("broker-trust", certificates, after(network))
    return Messaging(users=users, ready=[topology, *users.values(), trust, *broker.admit("eco2", home, flows)])


def convert_topology(given: app_topology.Definitions) -> Definitions:
    """Converts the application's topology to the library's classes. The policies hold the queues' limits."""
    return Definitions(
        vhost=given.vhost,
        exchanges=[Exchange(name=exchange.name, type=exchange.type) for exchange in given.exchanges],
        queues=[Queue(name=queue.name) for queue in given.queues],
        bindings=[
            Binding(exchange=binding.exchange, queue=binding.queue, routing_key=binding.routing_key)
            for binding in given.bindings
        ],
        policies=[
            Policy(name=policy.name, pattern=policy.pattern, apply_to=policy.apply_to, definition=policy.definition)
            for policy in given.policies
        ],
    )


def build_user_args(
    service: app_topology.Service, cluster: Mapping[str, pulumi.Input[str]], tags: Sequence[str] = ()
) -> UserArgs:
    """Returns the arguments of a service's RabbitMQ user, which has the service's name."""
    rights = Rights(
        name=service.name,
        namespace=service.namespace,
        configure=service.configure,
        write=service.write,
        read=service.read,
    )
    return UserArgs(service=rights, cluster=cluster, tags=tags, vhost=app_topology.VHOST, qualified_names=False)


def _find_exclusive_retry_queues() -> dict[str, str]:
    """Returns the retry queues that only one work queue uses, each with that work queue."""
    users: defaultdict[str, set[str]] = defaultdict(set)
    for task in app_topology.TASKS:
        for retry in task.delays:
            users[retry.name].add(task.queue)
    return {retry: min(queues) for retry, queues in users.items() if len(queues) == 1}
