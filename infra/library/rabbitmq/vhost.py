"""``Vhost``: the exchanges, queues and clients of any service that uses RabbitMQ."""

from collections.abc import Collection, Mapping, Sequence
from difflib import get_close_matches
from pathlib import Path
from typing import Any

import pulumi

from .._changes import with_fixed_location
from .._errors import warn_once
from .._inputs import accepts_inputs, derive, validated
from .._renames import choose_object_name
from .._value_checks import check_integer, check_labels, check_strings, check_type
from ..checks import SettingsError, check_name
from ..kubernetes._providers import on_cluster_of
from ..kubernetes.flows import Pods
from ..monitoring._component import ComponentMonitoring
from ..monitoring._queues import WatchedQueues
from ._checks import list_usable_exchanges
from ._clients import ClientPlan
from ._clients import VhostClient as VhostClient
from ._dead_letters import dead_letter_queue
from ._definitions_file import DefinitionsFile, read_definitions
from ._diagram import draw_topology
from ._queue_defaults import check_short_form, expand_queues, has_dead_letter_queue, is_work_queue, retry_queue
from ._shared_topology import SharedTopology
from .component import RabbitMQ, _ExistingRabbitMQ
from .definitions import Binding, Definitions, Exchange, Policy, Queue, Rights, any_of
from .topology import TopologyArgs

_TYPE = "eco2:rabbitmq:Vhost"
_LONGEST_NAME = 31
"""A client's label joins two names, and a label can have 63 characters."""
_DEFAULT_EXCHANGE = "amq.default"


class Vhost(pulumi.ComponentResource):
    """Declares exchanges, queues, bindings and policies in a RabbitMQ vhost. Its objects are in the broker's namespace.

    The component is ready when the broker has all of them. Removing it deletes them, with their messages, unless the
    broker's ``cluster`` has ``protect_data``. It never deletes the vhost itself, so several components and stacks can
    share one. See docs/how-to/queues.md for the steps.

    The property ``diagram`` is the topology as Mermaid text.
    """

    name: str
    """The name of the component's objects."""
    vhost: pulumi.Input[str]
    """The vhost's name on the broker."""
    _vhost_spec: Mapping[str, Any] = {}

    @accepts_inputs
    def __init__(
        self,
        name: str,
        *,
        broker: RabbitMQ,
        exchanges: Sequence[Exchange] = (),
        queues: Sequence[Queue] = (),
        bindings: Sequence[Binding] = (),
        policies: Sequence[Policy] = (),
        vhost: pulumi.Input[str] = "",
        create_vhost: bool = True,
        alert_backlog: pulumi.Input[int] = 1000,
        opts: pulumi.ResourceOptions | None = None,
    ) -> None:
        """
        Args:
            name: The component's name, up to 31 characters.
            broker: A ``RabbitMQ``, or the result of ``RabbitMQ.existing``. The component uses the broker's ``cluster``,
                and its provider unless ``opts`` has one.
            exchanges: The exchanges.
            queues: The queues.
            bindings: Bindings that ``Queue`` cannot express: those with arguments, and those between exchanges.
            policies: Policies for exchanges, and for queues that have no policy of their own.
            vhost: The vhost's name. It defaults to ``name``.
            create_vhost: Creates the vhost, unless it is ``/``. Pass ``False`` for a vhost that someone else manages,
                because the operator would reset its description, tags and default queue type.
            alert_backlog: An alert fires when more than this many messages wait in a queue.
        """
        self.name = choose_object_name(_TYPE, name, opts)
        check_name("A Vhost's name", self.name, _LONGEST_NAME)
        check_type("A Vhost's broker", broker, RabbitMQ)
        given = Definitions(
            vhost=vhost or self.name,
            exchanges=list(exchanges),
            queues=list(queues),
            bindings=list(bindings),
            policies=list(policies),
        )
        given, alert_backlog = validated(_check_arguments, given, alert_backlog)
        opts = on_cluster_of([] if broker._is_on_any_cluster else [broker], name, opts)
        super().__init__(_TYPE, name, *with_fixed_location(opts, vhost=given.vhost, broker=broker.host))
        self.vhost = given.vhost
        self._broker = broker
        self._definitions = expand_queues(given)
        self._retries = {queue.name: [retry_queue(queue.name)] for queue in given.queues if queue.retry_after}
        self._clients: set[str] = set()
        self._topology = self._declare_topology(create_vhost and self.vhost != "/")
        self._watch_queues([queue for queue in given.queues if queue.defaults], alert_backlog)
        self.register_outputs({"vhost": self.vhost})

    @staticmethod
    @accepts_inputs
    def from_definitions(
        name: str,
        path: str | Path,
        *,
        broker: RabbitMQ,
        vhost: str = "/",
        create_vhost: bool = True,
        opts: pulumi.ResourceOptions | None = None,
    ) -> "Vhost":
        """Declares exactly the exchanges, queues, bindings and policies of a RabbitMQ definitions file.

        Those that the broker already has are adopted, with their messages. The queues get no defaults and no alerts.
        One warning names what is left out, such as users, shovels and other vhosts. Their passwords and hashes reach
        neither the state nor a log.

        Args:
            name: The component's name, up to 31 characters.
            path: A JSON file of up to 16 MiB, relative to the program's folder. It can be hand-written, or the export
                of a broker or of one vhost, from RabbitMQ 3.8 or later.
            broker: A ``RabbitMQ``, or the result of ``RabbitMQ.existing``. Only the latter gets the ``ha-*`` keys of
                policies, which RabbitMQ 4 refuses.
            vhost: The vhost to read from the file, and to use on the broker.
            create_vhost: Creates the vhost with the file's tags and default queue type, unless it is ``/``. Pass
                ``False`` to adopt a running vhost, because the operator would clear its description.
        """
        file = read_definitions(Path(path), vhost, supports_mirroring=isinstance(broker, _ExistingRabbitMQ))
        _warn_about_file(name, path, file)
        arguments = vars(file.definitions) | {"broker": broker, "create_vhost": create_vhost, "opts": opts}
        return _ImportedVhost(name, file.vhost_spec, arguments)

    @accepts_inputs
    def client(
        self,
        name: str,
        *,
        namespace: pulumi.Input[str],
        pods: Mapping[str, pulumi.Input[str]],
        consumes: Sequence[str] = (),
        publishes: Sequence[str] = (),
        egress_policy: bool = False,
        opts: pulumi.ResourceOptions | None = None,
    ) -> VhostClient:
        """Lets your pods consume and publish.

        Creates a RabbitMQ user with only these permissions, puts its Secret into the pods' namespace, and allows the
        pods to reach the broker's AMQP port. The user cannot declare or delete anything, so turn off your client
        library's declarations.

        Args:
            name: The client's name, up to 31 characters.
            namespace: The existing namespace of the pods.
            pods: The labels of the pods. An empty dict selects all pods of the namespace.
            consumes: The queues that the client may consume and purge. It may also publish their retries.
            publishes: The exchanges that the client may publish to. ``to.QUEUE`` leads to one queue, and
                ``amq.default`` to all queues of the vhost.
            egress_policy: Set this if NetworkPolicies restrict the pods' egress. It adds one that allows the broker and
                DNS. Otherwise leave it off, because the pods' first egress policy blocks their other connections.
        """
        check_name("A client's name", name, _LONGEST_NAME)
        if name in self._clients:
            raise SettingsError(f"The Vhost {self.name} has a client {name!r} already.")
        self._clients.add(name)
        namespace, pods = validated(_check_pods, namespace, pods)
        plan = ClientPlan(
            broker=self._broker,
            vhost=self.vhost,
            rights=self._build_rights(name, consumes, publishes),
            pods=Pods(namespace, name, tuple(pods.items())),
            has_egress_policy=egress_policy,
            opts=pulumi.ResourceOptions.merge(self._child_options(self._broker, self._topology), opts),
        )
        return plan.declare()

    @property
    def diagram(self) -> pulumi.Input[str]:
        """The topology as Mermaid text. It is an Output if the topology contains one."""
        return derive(draw_topology, self._definitions, self._retries)

    def _declare_topology(self, creates_vhost: bool) -> SharedTopology:
        broker = self._broker
        args = TopologyArgs(
            namespace=broker.namespace,
            cluster=broker.reference,
            protect=broker.cluster.protect_data,
            definitions=self._definitions,
        )
        return SharedTopology(self.name, args, self._vhost_spec if creates_vhost else None, self._child_options(broker))

    def _watch_queues(self, queues: Sequence[Queue], backlog: pulumi.Input[int]) -> None:
        broker = self._broker
        if not queues or not broker.cluster.prometheus_namespace:
            return
        streams = [queue.name for queue in queues if not is_work_queue(queue)]
        watched = WatchedQueues(
            work=[queue.name for queue in queues if is_work_queue(queue)],
            dead_letters=[dead_letter_queue(queue.name) for queue in queues if has_dead_letter_queue(queue)],
            holding=[*map(retry_queue, self._retries), *streams],
        )
        opts = self._child_options(self._topology)
        watch = ComponentMonitoring(self.name, "rabbitmq_vhost", broker.namespace, broker.cluster, opts)
        job = watch.job_label("vhost")
        watched.declare_monitor(watch, "vhost", broker.reference, self.vhost)
        watch.declare_alerts(derive(watched.build_alerts, job, backlog))
        watch.declare_dashboard("Vhost", derive(watched.build_panels, job))

    def _build_rights(self, client: str, consumes: Sequence[str], publishes: Sequence[str]) -> Rights:
        queues = {queue.name for queue in self._definitions.queues}
        exchanges = {*list_usable_exchanges(self._definitions), _DEFAULT_EXCHANGE}
        _check_declared(f"The argument consumes of the client {client!r}", consumes, "queue", queues)
        _check_declared(f"The argument publishes of the client {client!r}", publishes, "exchange", exchanges)
        if not consumes and not publishes:
            raise SettingsError(f"The client {client!r} needs consumes or publishes.")
        retries = [exchange for queue in consumes for exchange in self._retries.get(queue, ())]
        return Rights(
            name=f"{self.name}.{client}",
            namespace=self._broker.namespace,
            read=any_of(consumes),
            write=any_of([*publishes, *retries]),
        )

    def _child_options(self, *needed: pulumi.Resource) -> pulumi.ResourceOptions:
        return pulumi.ResourceOptions(parent=self, depends_on=list(needed))


class _ImportedVhost(Vhost):
    """Gives the vhost the metadata from a definitions file."""

    def __init__(self, name: str, vhost_spec: Mapping[str, Any], arguments: Mapping[str, Any]) -> None:
        self._vhost_spec = vhost_spec
        super().__init__(name, **arguments)


def _warn_about_file(name: str, path: str | Path, file: DefinitionsFile) -> None:
    if file.omissions:
        warn_once(f"{name} leaves out these parts of {path}: {'; '.join(file.omissions)}. {file.vhost_hint}".rstrip())
    elif file.vhost_hint:
        warn_once(f"{path}: {file.vhost_hint}")


def _check_arguments(definitions: Definitions, alert_backlog: object) -> None:
    check_short_form(definitions)
    check_integer("alert_backlog", alert_backlog, 0)


def _check_pods(namespace: object, labels: object) -> None:
    check_name("A client's namespace", namespace)
    check_labels("A client's pods", labels)


def _check_declared(argument: str, names: Sequence[str], kind: str, declared: Collection[str]) -> None:
    check_strings(argument, names)
    for name in names:
        if name not in declared:
            hint = "".join(f" Did you mean {match!r}?" for match in get_close_matches(name, declared, n=1))
            raise SettingsError(f"{argument} names the {kind} {name!r}, which the Vhost does not have.{hint}")
