"""Declares brokers and their clients, and reads their recorded objects."""

from functools import cache

from eco2 import Cluster, RabbitMQ

from infra.library.kubernetes.cluster import Images
from infra.library.kubernetes.flows import Flow, Namespace, pods_of
from infra.library.rabbitmq.definitions import Binding, Definitions, Exchange, Queue, Rights
from infra.library.rabbitmq.topology import Topology, TopologyArgs
from infra.library.rabbitmq.users import User, UserArgs
from infra.services.broker import after
from tests.common.infra.updates import Update, deploy
from tests.common.recording import Recording

NAME = "kubernetes.io/metadata.name"


def app(name: str, broker: RabbitMQ) -> None:
    """Declares an app. All apps use the same queue names and the same user name."""
    definitions = Definitions(
        vhost=name,
        exchanges=[Exchange(name="tasks", type="topic")],
        queues=[Queue(name="celery")],
        bindings=[Binding(exchange="tasks", queue="celery", routing_key="#")],
    )
    topology = Topology(
        name, TopologyArgs(namespace=name, cluster=broker.reference, definitions=definitions), after(broker)
    )
    permissions = Rights(name="worker", namespace=name)
    User(f"{name}-worker", UserArgs(service=permissions, cluster=broker.reference, vhost=name), after(topology.vhost))
    pods = pods_of(name, name, "worker")
    broker.admit(name, name, [Flow(pods, broker.pods, (broker.port,)), Flow(pods, Namespace("db"), (5432,))])


def allowed_ingress(stack: Recording, namespace: str) -> set[tuple[str, int]]:
    """Returns the namespaces and ports that the ingress policies of ``namespace`` allow."""
    policies = [resource for resource in stack.of_kind("NetworkPolicy") if resource.metadata["namespace"] == namespace]
    return {
        (peer["namespaceSelector"]["matchLabels"][NAME], port["port"])
        for policy in policies
        for rule in policy.spec.get("ingress", ())
        for peer in rule["from"]
        for port in rule["ports"]
    }


BROKER_LABELS = {"app.kubernetes.io/name": "mq", "app.kubernetes.io/component": "rabbitmq"}
"""The cluster operator gives these to the pods and the Service."""


def broker_config(stack: Recording) -> dict[str, str]:
    config = stack.one("RabbitmqCluster", "eco2-rabbitmq").spec["rabbitmq"]["additionalConfig"]
    return {key: value for key, _, value in (line.partition(" = ") for line in config.splitlines())}


def declare_broker(name="mq", storage_class="gp3", image="rabbitmq:4.2.9", replicas=3, **arguments) -> RabbitMQ:
    cluster = Cluster(storage_class=storage_class, images=Images(rabbitmq=image))
    return RabbitMQ(
        name, cluster=cluster, replicas=replicas, install_operators=False, create_namespaces=False, **arguments
    )


deploy_once = cache(deploy)


def preview(declare, **changes) -> Recording:
    return Update(deploy_once(declare), is_preview=True).run(lambda: declare(**changes))
