"""``Vhost``: the exchanges, queues and clients of any service that uses RabbitMQ."""

from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

import pulumi

from eco2._routing.mistakes import describe_mistakes
from eco2._routing.versions import Version

from ..engine.checks import check_integer, check_labels, check_name, check_strings, check_type, one_of
from ..engine.errors import SettingsError, warn_once
from ..engine.inputs import accepts_inputs, derive, validated
from ..engine.renames import choose_object_name
from ..kubernetes.changes import with_fixed_location
from ..kubernetes.flows import Pods
from ..kubernetes.providers import on_cluster_of
from ..monitoring.per_component import ComponentMonitoring
from ..monitoring.queues import WatchedQueues
from .clients import ClientPlan, VhostClient
from .component import ExistingRabbitMQ, RabbitMQ
from .definitions import Binding, Definitions, Exchange, Policy, Queue
from .definitions_file import ImportedFile, read_definitions
from .model import QUEUE_TARGETS, draw_topology
from .permissions import ClientAccess
from .queue_defaults import check_short_form, expand_queues, retry_queue
from .routing_check import parse_accepted
from .shared_topology import SharedTopology
from .topology import TopologyArgs
from .watched_queues import select_watched_queues

_TYPE = "eco2:rabbitmq:Vhost"
_LONGEST_NAME = 31
"""A client's label joins two names, and a label can have 63 characters."""


class Vhost(pulumi.ComponentResource):
    """Declares exchanges, queues, bindings and policies in a RabbitMQ vhost. Its objects are in the broker's namespace.

    The component is ready when the broker has all of them. Its queues and exchanges are protected, unless the broker's
    ``cluster`` turns off ``protect_data``. It never deletes the vhost itself, so several components and stacks can
    share one. See docs/how-to/queues.md for the steps.

    A routing mistake stops the update before any of these objects changes.

    The property ``diagram`` is the topology as Mermaid text.
    """

    name: str
    """The name of the component's objects."""
    vhost: pulumi.Input[str]
    """The vhost's name on the broker."""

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
        default_queue_type: str = "",
        tags: Sequence[str] = (),
        alert_backlog: pulumi.Input[int] = 1000,
        accept: Sequence[str] = (),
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
            default_queue_type: The type of a durable queue that a client declares without ``x-queue-type``. It applies
                only if the component creates the vhost.
            tags: The vhost's tags in the management UI. They apply only if the component creates the vhost.
            alert_backlog: An alert fires when more than this many messages wait in a queue, including delayed ones.
            accept: The routing mistakes to keep, named as in the error that refuses them or as ``eco2 check`` prints
                them, such as ``no-route:invoices``. They apply to the whole vhost, and to the policy pack too.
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
        version = broker.version
        given, alert_backlog, _ = validated(_check_arguments, given, alert_backlog, version)
        vhost_spec = _build_vhost_spec(default_queue_type, tags)
        opts = on_cluster_of([] if broker.is_on_any_cluster else [broker], name, opts)
        super().__init__(_TYPE, name, *with_fixed_location(opts, vhost=given.vhost, broker=broker.host))
        self.vhost = given.vhost
        self._broker = broker
        self._given = given
        self._definitions = expand_queues(given, version)
        self._retries = {queue.name: [retry_queue(queue.name)] for queue in given.queues if queue.retry_after}
        self._clients: set[str] = set()
        self._topology = self._declare_topology(vhost_spec if create_vhost and self.vhost != "/" else None, accept)
        self._watch_queues(alert_backlog)
        self.register_outputs({"vhost": self.vhost})

    @staticmethod
    @accepts_inputs
    def from_definitions(
        name: str,
        path: str | Path,
        *,
        broker: RabbitMQ,
        vhost: str = "",
        create_vhost: bool = True,
        accept: Sequence[str] = (),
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
            vhost: The vhost to read from the file, and to use on the broker. It defaults to ``/``, unless the
                file's topology belongs to another vhost.
            create_vhost: Creates the vhost with the file's tags and default queue type, unless it is ``/``. Pass
                ``False`` to adopt a running vhost, because the operator would clear its description.
            accept: The routing mistakes to keep, as in ``Vhost``.
        """
        file = read_definitions(Path(path), vhost or "/", supports_mirroring=isinstance(broker, ExistingRabbitMQ))
        if file.vhost_hint and not vhost:
            raise SettingsError(f"{path}: {file.vhost_hint} To use the default vhost anyway, pass vhost='/'.")
        _report_file(name, path, file, accept)
        component = Vhost(
            name,
            broker=broker,
            create_vhost=create_vhost,
            default_queue_type=file.vhost_spec.get("defaultQueueType", ""),
            tags=file.vhost_spec.get("tags", ()),
            accept=accept,
            opts=opts,
            **vars(file.definitions),
        )
        component._topology.expect_only(file.review.external, file.review.bound_elsewhere)
        return component

    @accepts_inputs
    def client(
        self,
        name: str,
        *,
        namespace: pulumi.Input[str],
        pods: Mapping[str, pulumi.Input[str]],
        consumes: Sequence[str] = (),
        publishes: Sequence[str] = (),
        declares: Sequence[str] = (),
        subscribes: Sequence[str] = (),
        temporary_queues: bool = False,
        replies: bool = False,
        egress_policy: bool = False,
        opts: pulumi.ResourceOptions | None = None,
    ) -> VhostClient:
        """Lets your pods consume and publish.

        Creates a RabbitMQ user with only these permissions, puts its Secret into the pods' namespace, and allows the
        pods to reach the broker's AMQP port. By default, the user cannot declare or delete anything. See
        docs/reference/clients.md for the settings of common client libraries.

        Args:
            name: The client's name, up to 31 characters.
            namespace: The existing namespace of the pods.
            pods: The labels of the pods. An empty dict selects all pods of the namespace.
            consumes: The queues that the client may consume and purge. It may also publish their retries.
            publishes: The exchanges that the client may publish to. ``to.QUEUE`` leads to one queue, and
                ``amq.default`` to all queues of the vhost.
            declares: The queues and exchanges that the client may declare again, and the queues that it may bind again.
                This also lets it delete them, and add or remove any binding between those queues and their exchanges.
            subscribes: The exchanges that the client may bind temporary queues to. It implies ``temporary_queues``, and
                lets the client read every message of those exchanges.
            temporary_queues: Lets the client declare and consume queues with generated names, such as for replies. They
                have no limits or alerts. It can also use another client's non-exclusive one, if it knows the name.
            replies: Lets the client answer requests at their ``reply_to``. Replies use the default exchange, so it can
                also publish to every queue of the vhost.
            egress_policy: Set this if NetworkPolicies restrict the pods' egress. It adds one that allows the broker and
                DNS. Otherwise leave it off, because the pods' first egress policy blocks their other connections.
        """
        check_name("A client's name", name, _LONGEST_NAME)
        if name in self._clients:
            raise SettingsError(f"The Vhost {self.name} has a client {name!r} already.")
        self._clients.add(name)
        namespace, pods = validated(_check_pods, namespace, pods)
        access = ClientAccess(
            consumes=consumes,
            publishes=publishes,
            declares=declares,
            subscribes=subscribes,
            temporary_queues=temporary_queues,
            replies=replies,
        )
        access.check(name, self._definitions)
        plan = ClientPlan(
            broker=self._broker,
            vhost=self.vhost,
            rights=access.build_rights(f"{self.name}.{name}", self._broker.namespace, self._given),
            pods=Pods(namespace, name, tuple(pods.items())),
            has_egress_policy=egress_policy,
            opts=pulumi.ResourceOptions.merge(self._child_options(self._broker, self._topology), opts),
        )
        return plan.declare()

    @property
    def diagram(self) -> pulumi.Input[str]:
        """The topology as Mermaid text. It is an Output if the topology contains one."""
        return derive(draw_topology, self._definitions, self._retries)

    def _declare_topology(self, vhost_spec: Mapping[str, Any] | None, accept: Sequence[str]) -> SharedTopology:
        broker = self._broker
        args = TopologyArgs(
            namespace=broker.namespace,
            cluster=broker.reference,
            protect=broker.cluster.protect_data,
            definitions=self._definitions,
            accept=accept,
        )
        return SharedTopology(self.name, args, vhost_spec, self._child_options(broker))

    def _watch_queues(self, backlog: pulumi.Input[int]) -> None:
        broker = self._broker
        if not broker.cluster.prometheus_namespace or not any(queue.defaults for queue in self._given.queues):
            return
        watched = select_watched_queues(self._given, self._definitions)
        opts = self._child_options(self._topology)
        watch = ComponentMonitoring(self.name, "rabbitmq_vhost", broker.namespace, broker.cluster, opts)
        job = watch.job_label("vhost")
        watched.declare_monitor(watch, "vhost", broker.reference, self.vhost)
        watch.declare_alerts(derive(WatchedQueues.build_alerts, watched, job, backlog))
        watch.declare_dashboard("Vhost", derive(watched.build_panels, job))

    def _child_options(self, *needed: pulumi.Resource) -> pulumi.ResourceOptions:
        return pulumi.ResourceOptions(parent=self, depends_on=list(needed))


def _build_vhost_spec(default_queue_type: str, tags: Sequence[str]) -> dict[str, Any]:
    if default_queue_type:
        one_of(*QUEUE_TARGETS)("default_queue_type", default_queue_type)
    check_strings("A Vhost's tags", tags)
    spec = {"defaultQueueType": default_queue_type, "tags": list(tags)}
    return {key: value for key, value in spec.items() if value}


def _report_file(name: str, path: str | Path, file: ImportedFile, accept: Sequence[str]) -> None:
    accepted = parse_accepted(accept)
    if mistakes := [problem for problem in file.review.mistakes if not accepted.covers(problem)]:
        raise SettingsError(describe_mistakes(str(path), mistakes))
    for warning in file.review.warnings:
        warn_once(f"{path}: {warning}")
    if file.omissions:
        warn_once(f"{name} leaves out these parts of {path}: {'; '.join(file.omissions)}.")


def _check_arguments(definitions: Definitions, alert_backlog: object, version: Version | None) -> None:
    check_short_form(definitions, version)
    check_integer("alert_backlog", alert_backlog, 0)


def _check_pods(namespace: object, labels: object) -> None:
    check_name("A client's namespace", namespace)
    check_labels("A client's pods", labels)
