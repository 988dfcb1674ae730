"""A message-driven service: two queues, a worker for each, and a publisher.

``work_queues`` gives each queue a dead-letter queue, an archive, a delivery limit and a time limit, and adds one queue
for unroutable messages. Each service gets a RabbitMQ user with only the permissions that it declares.

After ``eco2 up``, send a message and read the worker's log:

    eval "$(eco2 env)"
    kubectl -n shop exec deployment/checkout -- python -m shop.checkout orders.paid 42
    kubectl -n shop logs deployment/orders-paid

The pods run checkout.py and worker.py in Eco²'s image. To use your own image, set ``eco2:appImage`` and change the
command below. Your program must:

- read RABBITMQ_HOST, RABBITMQ_PORT, RABBITMQ_VHOST, RABBITMQ_USERNAME, RABBITMQ_PASSWORD and, with TLS,
  RABBITMQ_CA_FILE;
- declare nothing, and use only the queues and exchanges that its ``Service`` names;
- serve /livez and /readyz over HTTP on port 9000 (without /livez, the pod restarts after a minute);
- run as user 10001, and write only to /tmp;
- connect only to the broker, unless you add network flows.

A Celery worker declares queues and has no health endpoints, so use ``CeleryApp`` for it.
"""

from pathlib import Path

import pulumi
from eco2.app.topology import WORK, Service, work_queues
from eco2.infra.config import settings
from eco2.infra.config.cluster import Images, Operators, Rabbitmq, Storage
from eco2.infra.config.network import Network as Rules
from eco2.infra.library.kubernetes.flows import pods_of
from eco2.infra.library.kubernetes.labels import labels
from eco2.infra.library.kubernetes.network import Network, NetworkArgs
from eco2.infra.library.kubernetes.operators import Operator, cluster_operator_args, topology_operator_args
from eco2.infra.library.kubernetes.probes import METRICS
from eco2.infra.library.kubernetes.resources import Resources
from eco2.infra.library.kubernetes.workload import CONSUMER, KEEP_ALL
from eco2.infra.library.rabbitmq import trust as broker_trust
from eco2.infra.library.rabbitmq.cluster import Broker, BrokerArgs, amqp_port
from eco2.infra.library.rabbitmq.topology import Topology
from eco2.infra.library.rabbitmq.trust import BrokerTrust, BrokerTrustArgs
from eco2.infra.library.rabbitmq.users import User
from eco2.infra.services import namespaces
from eco2.infra.services.app_service import AppService, AppServiceArgs
from eco2.infra.services.broker import CLUSTER
from eco2.infra.services.flows import broker_flows, dns_servers
from eco2.infra.services.namespaces import Namespaces, NamespacesArgs
from eco2.infra.services.platform import connection_env
from eco2.infra.services.topology import TopologyArgs, UserArgs
from pulumi_kubernetes.core.v1 import ConfigMap
from pulumi_kubernetes.meta.v1 import ObjectMetaArgs

SHOP = "shop"
QUEUES = ("orders.paid", "orders.refunded")
MESSAGES = work_queues(SHOP, *QUEUES)
PUBLISHER = Service(name="checkout", namespace=SHOP, publishes=(WORK.name,))
WORKERS = [Service(name=queue.replace(".", "-"), namespace=SHOP, consumes=(queue,)) for queue in QUEUES]
SPACES = (namespaces.OPERATORS, namespaces.RABBITMQ, SHOP)


def after(*needed: pulumi.Resource) -> pulumi.ResourceOptions:
    return pulumi.ResourceOptions(depends_on=list(needed))


images, storage = settings.read(Images), settings.read(Storage)
rabbitmq, operators = settings.read(Rabbitmq), settings.read(Operators)
rules = settings.read(Rules)

spaces = Namespaces("namespace", NamespacesArgs(protect=storage.protect_data, in_mesh=False, names=SPACES))
clients = [pods_of(SHOP, SHOP, service.name) for service in (PUBLISHER, *WORKERS)]
flows = tuple(broker_flows(rules, clients, amqp_port=amqp_port(rabbitmq)))
network = Network("network", NetworkArgs(flows=flows, dns=dns_servers(rules), names=SPACES), after(spaces))
cluster_operator = Operator("cluster-operator", cluster_operator_args(operators, images), after(network))
topology_operator = Operator("topology-operator", topology_operator_args(operators, images), after(network))
broker = Broker(
    CLUSTER,
    BrokerArgs(
        namespace=namespaces.RABBITMQ, settings=rabbitmq, images=images, storage=storage, user_namespaces=(SHOP,)
    ),
    after(cluster_operator),
)
# With TLS (eco2:rabbitmqTlsSecret), clients need the broker's CA certificate.
trust = BrokerTrust("broker-trust", BrokerTrustArgs(namespaces=(SHOP,), certificates=rabbitmq.tls_ca), after(network))
authority = {broker_trust.NAME: broker_trust.FOLDER} if rabbitmq.tls_ca else {}
messages = Topology(
    "topology",
    TopologyArgs(
        namespace=namespaces.RABBITMQ, cluster=broker.reference, protect=storage.protect_data, definitions=MESSAGES
    ),
    after(broker, topology_operator),
)
users = {
    service: User(
        service.name, UserArgs(service=service, cluster=broker.reference, vhost=MESSAGES.vhost), after(messages.vhost)
    )
    for service in (PUBLISHER, *WORKERS)
}

# Until you set your own image (eco2:appImage), a ConfigMap mounts the services' code into Eco²'s image.
program = ConfigMap(
    "program",
    metadata=ObjectMetaArgs(name="program", namespace=SHOP, labels=labels(SHOP, "program")),
    data={name: Path(name).read_text() for name in ("checkout.py", "worker.py")},
    opts=after(network),
)
for service in (PUBLISHER, *WORKERS):
    AppService(
        service.name,
        AppServiceArgs(
            namespace=SHOP,
            application=SHOP,
            service=service,
            images=images,
            command=["python", "-m", "shop.worker" if service.consumes else "shop.checkout", *service.consumes],
            port=METRICS,
            replicas=1,
            rollout=KEEP_ALL,
            reports_log=True,
            probes=CONSUMER,
            resources=Resources(cpu_request="20m", cpu_limit="500m", memory_request="96Mi", memory_limit="256Mi"),
            avoid_domain=rabbitmq.node_domain,
            env=connection_env(users[service], broker.host, rabbitmq, MESSAGES.vhost),
            config_maps={"program": "/srv/shop", **authority},
            pod_annotations={},
        ),
        after(messages, users[service], program, trust),
    )

pulumi.export("queues", list(QUEUES))
