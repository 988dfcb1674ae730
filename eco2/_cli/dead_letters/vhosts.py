"""Finds the dead-letter queues of ``Vhost`` components, and connects to their broker through a port-forward.

It finds only the queues that the component adds. It logs in over AMQP 0-9-1 with the Secret of the broker's default
user, and without a client certificate.
"""

import shlex
from base64 import b64decode
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field

from eco2._base.errors import CliError
from eco2._cli.broker_pod import BrokerPod, find_referenced_broker
from eco2._cli.dead_letters.session import Session, open_session
from eco2._cli.port_forward import forward_pod_port
from eco2._engine.kubectl import Object
from eco2._routing.unrouted import is_for_unrouted
from infra.library.rabbitmq.cluster import AMQP_PORT, AMQPS_PORT
from infra.library.rabbitmq.dead_letters import dead_letter_queue
from infra.library.rabbitmq.queue_defaults import inbound_exchange


@dataclass(frozen=True)
class DeployedVhost:
    broker: str
    """The NAMESPACE/NAME of the RabbitmqCluster."""
    name: str
    queues: Sequence[str]
    """The queues that have a dead-letter queue."""
    unrouted: Mapping[str, str] = field(default_factory=dict)
    """The exchange that each queue of unrouted messages serves."""

    @property
    def owners(self) -> list[str]:
        return [*self.queues, *sorted(self.unrouted)]

    @contextmanager
    def connect(self, server: BrokerPod, owners: Sequence[str]) -> Iterator[Session]:
        """Logs in as the broker's default user, with which the topology operator has declared the queues."""
        namespace, _, name = self.broker.partition("/")
        broker = server.cluster.get("rabbitmqclusters.rabbitmq.com", name, namespace) or {}
        secret_name = broker.get("status", {}).get("binding", {}).get("name")
        secret = secret_name and server.cluster.get("secret", secret_name, namespace)
        if not secret:
            raise CliError(f"The broker {self.broker} has no Secret for its default user, which this command needs.")
        username, password = (b64decode(secret["data"][key]).decode() for key in ("username", "password"))
        has_tls = bool(broker["spec"].get("tls", {}).get("secretName"))
        with (
            forward_pod_port(server.cluster, server.pod, AMQPS_PORT if has_tls else AMQP_PORT) as address,
            open_session(address, username, password, self.name, owners, has_tls=has_tls) as session,
        ):
            yield session


def list_vhosts(bindings: Sequence[Object]) -> list[DeployedVhost]:
    """Recognises a ``Vhost``'s queue by the Binding objects that lead to it and to its dead-letter queue."""
    routes = defaultdict(set)
    unrouted: defaultdict[tuple[str, str], dict[str, str]] = defaultdict(dict)
    for binding in bindings:
        spec = binding["spec"]
        place = (find_referenced_broker(binding), spec["vhost"])
        source, destination = spec.get("source", ""), spec.get("destination", "")
        routes[place].add((source, destination))
        if source == destination and is_for_unrouted(source):
            unrouted[place][destination] = spec.get("routingKey", "")
    vhosts = []
    for (broker, name), pairs in sorted(routes.items()):
        reachable = sorted(queue for source, queue in pairs if source == inbound_exchange(queue))
        queues = [queue for queue in reachable if (dead_letter_queue(queue), dead_letter_queue(queue)) in pairs]
        if queues or unrouted[broker, name]:
            vhosts.append(DeployedVhost(broker, name, queues, unrouted[broker, name]))
    return vhosts


def choose_vhost(vhosts: Sequence[DeployedVhost], name: str | None, broker: str | None) -> DeployedVhost:
    matching = [vhost for vhost in vhosts if name in (None, vhost.name) and broker in (None, vhost.broker)]
    if len(matching) == 1:
        return matching[0]
    choices = (format_choice(vhost, vhosts, with_broker=bool(broker)) for vhost in matching or vhosts)
    problem = "Several vhosts have" if matching else "No such vhost has"
    raise CliError(f"{problem} the dead-letter queues of a Vhost. Choose one: {', '.join(choices)}.")


def format_choice(vhost: DeployedVhost, vhosts: Sequence[DeployedVhost], *, with_broker: bool = False) -> str:
    """Returns the options that choose one of the vhosts."""
    needs_broker = with_broker or sum(other.name == vhost.name for other in vhosts) > 1
    return f"--vhost {shlex.quote(vhost.name)}" + (f" --broker {vhost.broker}" if needs_broker else "")
