"""Checks the brokers for resource alarms, differences from their topology, and queues without consumers."""

import re
import shlex
from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass

from eco2._cli.broker_pod import BrokerPod, belongs_to_broker, find_referenced_broker
from eco2._cli.doctor.broker_support import check_support
from eco2._cli.doctor.forwarding import check_forwarding
from eco2._cli.doctor.remedies import broker_command, describe_command, update_command
from eco2._cli.doctor.snapshot import GRACE_SECONDS, TOPOLOGY, ClusterSnapshot, find_condition, join_names
from eco2._cli.doctor.topology import OPERATOR, TopologyChecker
from eco2._cli.doctor.vhosts import (
    check_vhost,
    describe_dead_letters,
    get_queue_counter,
    select_vhost_objects,
)
from eco2._cli.findings import Finding, failed_finding, ok_finding, quote_message, warning_finding
from eco2._cli.stack import CELERY_APP, Stack
from eco2._cli.workloads import CONSUMES
from eco2._engine.kubectl import ClusterClient, ClusterError, Object, is_ready, name_of, namespace_of, namespaced_name
from infra.library.kubernetes.shared import SHARED

_DEAD, _ARCHIVED = "dlq.", "archive."
"""Name prefixes of the queues that have no permanent consumer."""
_ALARM = re.compile(r"(?P<resource>Memory|Free disk space) alarm on node rabbit@(?P<pod>[^.\s]+)")


@dataclass(frozen=True)
class BrokerChecker:
    stack: Stack
    cluster: ClusterClient
    snapshot: ClusterSnapshot
    excused: Collection[str]
    """The workloads, as NAMESPACE/NAME, whose failure another finding already explains."""

    def check_brokers(self) -> Iterator[Finding]:
        """Checks each broker that the stack owns or declares topology on."""
        own_brokers = {namespaced_name(broker): broker for broker in self.snapshot.objects_of_kind("RabbitmqCluster")}
        contents = select_vhost_objects(self.stack, self.snapshot.objects_of_kind(*TOPOLOGY))
        used = map(find_referenced_broker, [*self.snapshot.objects_of_kind("Vhost"), *contents])
        for broker in sorted({*own_brokers, *used}):
            try:
                yield from self._check_broker(broker, own_brokers.get(broker))
            except ClusterError as error:
                yield warning_finding("broker", f"The alarms and queues of {broker} could not be read. {error}")

    def _check_broker(self, broker: str, own_broker: Object | None) -> Iterator[Finding]:
        namespace = broker.partition("/")[0]
        # The snapshot has a broker's pods only in the stack's own namespaces.
        is_own = namespace in self.stack.list_object_names("Namespace")
        everyone = self.snapshot.objects_of_kind("Pod") if is_own else self.cluster.items("pods", namespace)
        pods = [pod for pod in everyone if belongs_to_broker(pod, broker)]
        for image in sorted(set(_list_broker_images(pods))):
            yield check_support(self.stack, broker, image, self.snapshot.time.date(), is_own=own_broker is not None)
        ready = [pod for pod in pods if is_ready(pod)]
        if 2 * len(ready) <= len(pods):
            if f"{broker}-server" not in self.excused and not self._is_excused("rabbitmq-cluster-operator"):
                yield self._unavailable_finding(broker, own_broker, f"{len(ready)} of its {len(pods)} pods are ready.")
            return
        server = BrokerPod(self.cluster, ready[0])
        yield from self._check_alarms(broker, server)
        checker = TopologyChecker(self.stack, self.snapshot, broker, server)
        yield from checker.check_topology(operator_runs=not self._is_excused(OPERATOR))
        if not checker.is_broker_empty:
            yield from self._check_vhosts(broker, server)
            if len(pods) > 1:
                yield check_forwarding(broker, server, checker.declared_queues)

    def _check_vhosts(self, broker: str, server: BrokerPod) -> Iterator[Finding]:
        topology = [obj for obj in self.snapshot.objects_of_kind(*TOPOLOGY) if find_referenced_broker(obj) == broker]
        for vhost in (obj["spec"]["name"] for obj in topology if _is_owned_vhost(obj)):
            yield from self._check_queues(broker, vhost, server.list_queues(vhost, "messages", "consumers"))
        declared = select_vhost_objects(self.stack, topology)
        for vhost in sorted({obj["spec"]["vhost"] for obj in declared if obj["kind"] == "Queue"}):
            contents = [obj for obj in declared if obj["spec"].get("vhost") == vhost]
            command = f"eco2 dead-letters list --stack {self.stack.name} --vhost {shlex.quote(vhost)}"
            yield from check_vhost(vhost, contents, server.list_queues(vhost, "messages", "consumers"), command)

    def _is_excused(self, name: str) -> bool:
        return any(workload.endswith(f"/{name}") for workload in self.excused)

    def _unavailable_finding(self, broker: str, own_broker: Object | None, pods: str) -> Finding:
        if own_broker is None:
            return failed_finding(
                "broker", f"{broker} is unavailable: {pods} Check the broker's name, or contact its owner."
            )
        reconciled = find_condition(own_broker, "ReconcileSuccess")
        reason = quote_message(reconciled.get("message", "")) if reconciled.get("status") == "False" else pods
        state = failed_finding if self.snapshot.age_in_seconds(own_broker) > GRACE_SECONDS else warning_finding
        return state("broker", f"{broker} is not ready: {reason}", command=describe_command(own_broker))

    def _check_alarms(self, broker: str, server: BrokerPod) -> Iterator[Finding]:
        alarms = list(_ALARM.finditer(server.read_alarms()))
        if not alarms:
            yield ok_finding("broker", f"{broker} runs and has no alarm.")
        for resource in sorted({alarm["resource"] for alarm in alarms}):
            pods = [alarm["pod"] for alarm in alarms if alarm["resource"] == resource]
            if resource == "Memory":
                kind = "memory"
                diagnostic = "rabbitmq-diagnostics memory_breakdown"
                size = "memoryLimit in eco2:rabbitmqResources" if self.stack.is_eco2 else "its memory limit"
            else:
                kind = "disk"
                diagnostic = "df -h /var/lib/rabbitmq/mnesia"
                size = "eco2:rabbitmqStorage" if self.stack.is_eco2 else "its storage"
            yield failed_finding(
                "broker",
                f"A {kind} alarm on {join_names(pods)} blocks all publishers. Drain the long queues, or raise {size}.",
                command=broker_command(namespace_of(server.pod), pods[0], diagnostic),
            )

    def _check_queues(self, broker: str, vhost: str, queues: Mapping[str, Object]) -> Iterator[Finding]:
        consumers = self._find_queue_consumers(broker, vhost)
        unattended = {
            name: deployments
            for name, deployments in consumers.items()
            if not get_queue_counter(queues.get(name, {}), "consumers")
        }
        # The topology check reports a missing queue.
        idle = {
            name: deployments[0]
            for name, deployments in unattended.items()
            if name in queues and not any(map(self._may_be_idle, deployments))
        }
        for deployment in {namespaced_name(consumer): consumer for consumer in idle.values()}.values():
            yield self._no_consumer_finding(
                [name for name, consumer in idle.items() if consumer is deployment], deployment, queues
            )
        if consumers and not unattended:
            yield ok_finding("queues", f"All {len(consumers)} work queues of the vhost {vhost} have consumers.")
        dead = {name: queue for name, queue in queues.items() if name.startswith(_DEAD)}
        if text := describe_dead_letters(vhost, dead):
            app = "" if self.stack.is_eco2 else f" --app {vhost}"
            command = f"eco2 dead-letters list --stack {self.stack.name}{app}"
            yield warning_finding(
                "queues", text, command=command if not app or self.stack.has_resource(CELERY_APP) else ""
            )

    def _find_queue_consumers(self, broker: str, vhost: str) -> dict[str, list[Object]]:
        """Returns the Deployments of each work queue. The Permission with a Deployment's name identifies its vhost."""
        by_queue = defaultdict(list)
        for deployment in self.snapshot.objects_of_kind("Deployment"):
            rights = self.snapshot.find_object("Permission", namespaced_name(deployment))
            if rights and (find_referenced_broker(rights), rights["spec"]["vhost"]) == (broker, vhost):
                for queue in deployment["metadata"].get("annotations", {}).get(CONSUMES, "").split(","):
                    if queue and not queue.startswith((_DEAD, _ARCHIVED)):
                        by_queue[queue].append(deployment)
        return by_queue

    def _may_be_idle(self, deployment: Object) -> bool:
        return namespaced_name(deployment) in self.excused or is_scaled_to_zero(self.stack, self.snapshot, deployment)

    def _no_consumer_finding(self, names: list[str], deployment: Object, queues: Mapping[str, Object]) -> Finding:
        text = f"There is no consumer of {join_names(names)}"
        text += f" (waiting messages: {sum(get_queue_counter(queues[name], 'messages') for name in names)})"
        if deployment["spec"]["replicas"] == 0:
            text += f", because {namespaced_name(deployment)} is scaled to zero."
            return failed_finding("queues", text, command=update_command(self.stack, refresh=True))
        logs = f"kubectl -n {namespace_of(deployment)} logs deploy/{name_of(deployment)} --tail=100"
        return failed_finding("queues", f"{text}. Check the log of {namespaced_name(deployment)}.", command=logs)


def is_scaled_to_zero(stack: Stack, snapshot: ClusterSnapshot, workload: Object) -> bool:
    """Returns whether KEDA or the program has deliberately scaled the workload to zero."""
    scaler = snapshot.find_object("ScaledObject", namespaced_name(workload))
    states = (resource for resource in stack.resources if resource.get("id") == namespaced_name(workload))
    is_declared = any(state.get("inputs", {}).get("spec", {}).get("replicas") == 0 for state in states)
    return workload["spec"]["replicas"] == 0 and (scaler is not None or is_declared)


def _is_owned_vhost(obj: Object) -> bool:
    """A ``Vhost`` component shares its vhost, so only its own queues are checked."""
    return obj["kind"] == "Vhost" and is_ready(obj) and SHARED not in obj["metadata"].get("annotations", {})


def _list_broker_images(pods: list[Object]) -> list[str]:
    containers = (container for pod in pods for container in pod["spec"]["containers"])
    return [container["image"] for container in containers if container["name"] == "rabbitmq"]
