"""Finds the queues whose policy has not taken effect.

RabbitMQ matches a queue with the policies when the queue is declared, and when a policy of its vhost changes. If both
happen at once, each can miss the other.
"""

import shlex
from collections.abc import Collection, Iterator

from eco2._cli.broker_pod import BrokerPod
from eco2._cli.doctor.remedies import broker_command
from eco2._cli.doctor.snapshot import join_names
from eco2._cli.findings import Finding, failed_finding, warning_finding
from eco2._engine.kubectl import ClusterError, Object, name_of, namespace_of
from eco2._routing.exports import build_vhost_model
from eco2._routing.objects import Policy, Queue
from eco2._routing.vhost import VhostModel

_TEMPORARY_POLICY = "eco2-doctor-rematch"


def check_policies(server: BrokerPod, export: Object, declared: Collection[tuple[str, str]]) -> Iterator[Finding]:
    """``declared`` has the vhost and name of each queue to check."""
    with_policies = {policy["vhost"] for policy in export.get("policies", ())}
    for vhost in sorted(with_policies & {vhost for vhost, _ in declared}):
        model = build_vhost_model(export, vhost)
        try:
            listed = server.list_queues(vhost, "policy", "operator_policy", "effective_policy_definition")
        except ClusterError as error:
            yield warning_finding("topology", f"Doctor cannot tell which policies apply in the vhost {vhost}. {error}")
            continue
        names = [
            name
            for name, queue in model.queues.items()
            if (vhost, name) in declared and name in listed and _lacks_policy(model, queue, listed[name])
        ]
        if names:
            yield failed_finding(
                "topology",
                f"RabbitMQ has not applied the policy of {join_names(names)} in the vhost {vhost}, so messages can be "
                "lost or held. This command applies it. Then see docs/runbooks.md#free-a-blocked-retry-queue.",
                command=_build_rematch_command(server, vhost),
            )


def _lacks_policy(model: VhostModel, queue: Queue, listed: Object) -> bool:
    if not (winner := model.find_policy(queue)):
        return False
    # RabbitMQ may choose any of the policies with the same priority.
    candidates = (policy for policy in model.list_matching_policies(queue) if policy.priority == winner.priority)
    return not any(_is_in_effect(policy, listed) for policy in candidates)


def _is_in_effect(policy: Policy, queue: Object) -> bool:
    # An operator policy changes the effective definition. RabbitMQ 4.2 prints it as a list of pairs.
    has_definition = queue["operator_policy"] or dict(queue["effective_policy_definition"]) == policy.definition
    return bool(queue["policy"] == policy.name and has_definition)


def _build_rematch_command(server: BrokerPod, vhost: str) -> str:
    """Adds and removes a policy that matches no queue. Recreating the queue's own would delete held dead letters."""
    target = f"--vhost={shlex.quote(vhost)} {_TEMPORARY_POLICY}"
    steps = (f"""set_policy --apply-to=queues {target} '^$' '{{"max-length":1}}'""", f"clear_policy {target}")
    pod = (namespace_of(server.pod), name_of(server.pod))
    return " && ".join(broker_command(*pod, f"rabbitmqctl {step}") for step in steps)
