"""Queries a broker with RabbitMQ's CLI tools in its pod, where they need neither a password nor a certificate."""

import json
import re
from dataclasses import dataclass
from typing import Any

from eco2._engine.kubectl import ClusterClient, ClusterError, Object, labels_of, name_of, namespace_of


@dataclass(frozen=True)
class BrokerPod:
    """All methods raise ``ClusterError``."""

    cluster: ClusterClient
    pod: Object

    def read_alarms(self) -> str:
        return self._run("rabbitmq-diagnostics", "alarms", "--formatter=json")

    def list_queues(self, vhost: str, *columns: str) -> dict[str, Object]:
        queues = self._query("list_queues", f"--vhost={vhost}", "name", *columns, "--formatter=json")
        return {queue["name"]: queue for queue in queues}

    def list_bindings(self, vhost: str) -> list[Object]:
        columns = ("source_name", "destination_kind", "destination_name")
        return list(self._query("list_bindings", f"--vhost={vhost}", *columns, "--formatter=json"))

    def measure_quorum_queue(self, vhost: str, queue: str) -> tuple[int, int]:
        """Returns the number of ready messages and their bytes. `list_queues` reports no bytes for a quorum queue."""
        resource = f"rabbit_misc:r({_to_erlang_binary(vhost)}, queue, {_to_erlang_binary(queue)})"
        program = (
            f"{{ok, Queue}} = rabbit_amqqueue:lookup({resource}), "
            "{ok, #{machine := State}, _} = ra:member_overview(amqqueue:get_pid(Queue)), "
            "{maps:get(num_ready_messages, State), maps:get(enqueue_message_bytes, State)}."
        )
        if not (match := re.search(r"\{(\d+),\s*(\d+)\}", self._run("rabbitmqctl", "eval", program))):
            raise ClusterError(f"{name_of(self.pod)} does not report the size of the queue {queue}.")
        return int(match[1]), int(match[2])

    def export_definitions(self) -> Object:
        """Returns all vhosts, without internal exchanges and exclusive queues. Do not print it: it has credentials."""
        return dict(self._query("export_definitions", "-"))

    def _query(self, command: str, *arguments: str) -> Any:
        try:
            return json.loads(self._run("rabbitmqctl", command, *arguments))
        except ValueError:
            raise ClusterError(f"The output of `rabbitmqctl {command}` in {name_of(self.pod)} is not JSON.") from None

    def _run(self, *command: str) -> str:
        target = (f"--namespace={namespace_of(self.pod)}", name_of(self.pod), "--container=rabbitmq")
        return self.cluster.run("exec", *target, "--", *command, "--quiet", "--timeout=30")


def _to_erlang_binary(text: str) -> str:
    """Writes the bytes as numbers, so that no name can be read as code."""
    return f"<<{','.join(map(str, text.encode()))}>>"


def find_referenced_broker(obj: Object) -> str:
    """Returns the NAMESPACE/NAME of a topology object's RabbitmqCluster."""
    reference = obj["spec"]["rabbitmqClusterReference"]
    return f"{reference.get('namespace') or namespace_of(obj)}/{reference.get('name')}"


def belongs_to_broker(pod: Object, broker: str) -> bool:
    labels = labels_of(pod)
    owner = f"{namespace_of(pod)}/{labels.get('app.kubernetes.io/name')}"
    return owner == broker and labels.get("app.kubernetes.io/component") == "rabbitmq"
