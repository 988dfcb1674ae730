"""``Vhost``: the exchanges, queues and clients of any service that uses RabbitMQ."""

from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

import pulumi

from eco2._routing.mistakes import describe_mistakes
from eco2._routing.versions import Version

from ..engine.checks import check_integer, check_name, check_type
from ..engine.errors import SettingsError, warn_once
from ..engine.inputs import InputList, accepts_inputs, derive, validated
from ..engine.renames import choose_object_name
from ..kubernetes.changes import with_fixed_location
from ..kubernetes.providers import on_cluster_of
from ..monitoring.per_component import ComponentMonitoring
from ..monitoring.queues import WatchedQueues
from .clients import ClientPlan, VhostClient, VhostViewer, locate_client
from .component import ExistingRabbitMQ, RabbitMQ
from .definitions import Binding, Definitions, Exchange, Policy, Queue, Rights
from .definitions_file import ImportedFile, read_definitions
from .model import draw_topology
from .permissions import ClientAccess
from .queue_defaults import check_short_form, expand_queues, retry_queue
from .routing_check import parse_accepted
from .shared_topology import SharedTopology
from .topology import TopologyArgs
from .unrouted import add_unrouted_queues, list_unrouted_queues, without_unrouted_queues
from .vhost_settings import build_vhost_spec, check_limits, find_obstacle_to_limits
from .watched_queues import select_watched_queues

_TYPE = "eco2:rabbitmq:Vhost"
_LONGEST_NAME = 31
"""A client's label joins two names, and a label can have 63 characters."""


class Vhost(pulumi.ComponentResource):
    """Declares exchanges, queues, bindings and policies in a vhost. See docs/how-to/queues.md for the steps.

    Several components and stacks can share a vhost. The property ``diagram`` is the topology as Mermaid text.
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
        max_connections: int | None = None,
        max_queues: int | None = None,
        alert_backlog: pulumi.Input[int] = 1000,
        accept: Sequence[str] = (),
        opts: pulumi.ResourceOptions | None = None,
    ) -> None:
        """
        Args:
            name: The component's name.
            broker: The component also uses this broker's ``cluster`` and, by default, its provider.
            exchanges: The exchanges.
            queues: The queues.
            bindings: Bindings with arguments, and those between exchanges.
            policies: Policies for exchanges, and for queues without their own.
            vhost: Defaults to ``name``.
            create_vhost: Pass ``False`` for a vhost that someone else manages, or the operator resets its settings. The
                next four arguments apply only to a created vhost. ``/`` is never created.
            default_queue_type: The type of a durable queue that a client declares without ``x-queue-type``.
            tags: The vhost's tags in the management UI.
            max_connections: The limit for connections. Limits need topology operator 1.17.
            max_queues: The limit for queues, including temporary and dead-letter queues.
            alert_backlog: The alert threshold for waiting messages in a queue.
            accept: The routing mistakes to keep in the whole vhost, such as ``no-route:invoices``.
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
        creates_vhost = create_vhost and given.vhost != "/"
        stated = {"connections": max_connections, "queues": max_queues}
        limits = {kind: limit for kind, limit in stated.items() if limit is not None}
        check_limits(limits, broker, creates_vhost=creates_vhost)
        vhost_spec = build_vhost_spec(default_queue_type, tags, limits)
        opts = on_cluster_of([] if broker.is_on_any_cluster else [broker], name, opts)
        super().__init__(_TYPE, name, *with_fixed_location(opts, vhost=given.vhost, broker=broker.host))
        self.vhost = given.vhost
        self._broker = broker
        self._given = given
        self._definitions = add_unrouted_queues(expand_queues(given, version))
        self._retries = {queue.name: [retry_queue(queue.name)] for queue in given.queues if queue.retry_after}
        self._users: dict[str, str] = {}
        self._topology = self._declare_topology(vhost_spec if creates_vhost else None, accept)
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
        """Declares exactly the exchanges, queues, bindings and policies of a definitions file, without defaults or
        alerts.

        Existing ones are adopted with their messages. Users and shovels are left out, and their passwords reach neither
        the state nor a log.

        Args:
            name: The component's name.
            path: A JSON file from RabbitMQ 3.8 or later, relative to the program's folder.
            broker: Only a ``RabbitMQ.existing`` gets the ``ha-*`` keys of policies.
            vhost: Defaults to ``/``, unless the file's topology belongs to another vhost.
            create_vhost: Pass ``False`` to adopt a running vhost, which then keeps its description and limits.
            accept: The routing mistakes to keep.
        """
        file = read_definitions(Path(path), vhost or "/", supports_mirroring=isinstance(broker, ExistingRabbitMQ))
        if file.vhost_hint and not vhost:
            raise SettingsError(f"{path}: {file.vhost_hint} To use the default vhost anyway, pass vhost='/'.")
        _report_file(name, path, file, accept)
        limits = file.limits
        obstacle = find_obstacle_to_limits(broker, creates_vhost=create_vhost and file.definitions.vhost != "/")
        if limits and obstacle:
            warn_once(f"{name} leaves out the vhost's limits in {path}, because {obstacle}.")
            limits = {}
        component = Vhost(
            name,
            broker=broker,
            create_vhost=create_vhost,
            default_queue_type=file.vhost_spec.get("defaultQueueType", ""),
            tags=file.vhost_spec.get("tags", ()),
            max_connections=limits.get("connections"),
            max_queues=limits.get("queues"),
            accept=accept,
            opts=opts,
            **vars(without_unrouted_queues(file.definitions)),
        )
        component._topology.expect_only(file.review.external, file.review.bound_elsewhere)
        return component

    @accepts_inputs
    def client(
        self,
        name: str,
        *,
        namespace: pulumi.Input[str] = "",
        pods: Mapping[str, pulumi.Input[str]] | None = None,
        addresses: InputList[str] | None = None,
        consumes: Sequence[str] = (),
        publishes: Sequence[str] = (),
        declares: Sequence[str] = (),
        subscribes: Sequence[str] = (),
        temporary_queues: bool = False,
        replies: bool = False,
        egress_policy: bool = False,
        opts: pulumi.ResourceOptions | None = None,
    ) -> VhostClient:
        """Creates a user with only these permissions, its Secret, and network access to the broker.

        ``declares``, ``subscribes``, ``temporary_queues`` and ``replies`` allow more than their purpose: see
        docs/reference/clients.md.

        Args:
            name: The client's name.
            namespace: The pods' existing namespace.
            pods: The pods' labels. An empty dict selects all pods.
            addresses: The IPv4 ranges of a client outside the cluster, in place of ``namespace`` and ``pods``.
            consumes: The queues that it may consume, purge and retry.
            publishes: The exchanges that it may publish to. ``to.QUEUE`` leads to one queue, and ``amq.default`` to
                all.
            declares: The queues and exchanges that it may declare, bind and delete.
            subscribes: The exchanges that it may bind temporary queues to. Implies ``temporary_queues``.
            temporary_queues: Lets it declare and consume queues with generated names.
            replies: Lets it answer requests, and so publish to every queue.
            egress_policy: Allows egress to the broker and DNS. Set this only if NetworkPolicies already restrict the
                pods' egress, or it blocks their other connections.
        """
        user = self._reserve_user("client", name)
        peer = locate_client(name, namespace, pods, addresses, has_egress_policy=egress_policy)
        access = ClientAccess(
            consumes=consumes,
            publishes=publishes,
            declares=declares,
            subscribes=subscribes,
            temporary_queues=temporary_queues,
            replies=replies,
        )
        access.check(name, self._definitions)
        plan = self._plan_user(access.build_rights(user, self._broker.namespace, self._given), opts)
        return plan.declare_client(peer, has_egress_policy=egress_policy)

    @accepts_inputs
    def viewer(self, name: str, *, opts: pulumi.ResourceOptions | None = None) -> VhostViewer:
        """Creates a login for the management UI that sees only this vhost, and can neither read messages nor change
        anything.

        Args:
            name: The viewer's name.
        """
        rights = Rights(name=self._reserve_user("viewer", name), namespace=self._broker.namespace)
        return self._plan_user(rights, opts).declare_viewer()

    @property
    def diagram(self) -> pulumi.Input[str]:
        """The topology as Mermaid text. It is an Output if the topology contains one."""
        return derive(draw_topology, self._definitions, self._retries)

    def _reserve_user(self, role: str, name: str) -> str:
        """Returns the name of the user's objects."""
        check_name(f"A {role}'s name", name, _LONGEST_NAME)
        if name in self._users:
            raise SettingsError(f"The Vhost {self.name} has a {self._users[name]} {name!r} already.")
        self._users[name] = role
        return f"{self.name}.{name}"

    def _plan_user(self, rights: Rights, opts: pulumi.ResourceOptions | None) -> ClientPlan:
        opts = pulumi.ResourceOptions.merge(self._child_options(self._broker, self._topology), opts)
        return ClientPlan(broker=self._broker, vhost=self.vhost, rights=rights, opts=opts)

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
        is_watched = any(queue.defaults for queue in self._given.queues) or list_unrouted_queues(self._definitions)
        if not broker.cluster.prometheus_namespace or not is_watched:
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


def _report_file(name: str, path: str | Path, file: ImportedFile, accept: Sequence[str]) -> None:
    accepted = parse_accepted(accept)
    if mistakes := [problem for problem in file.review.mistakes if not accepted.covers(problem)]:
        raise SettingsError(describe_mistakes(str(path), mistakes, accepted, is_file=True))
    for warning in file.review.warnings:
        warn_once(f"{path}: {warning}")
    if file.omissions:
        warn_once(f"{name} leaves out these parts of {path}: {'; '.join(file.omissions)}.")


def _check_arguments(definitions: Definitions, alert_backlog: object, version: Version | None) -> None:
    check_short_form(definitions, version)
    check_integer("alert_backlog", alert_backlog, 0)
