"""Finds the quorum queues that have missed the dead-letter route of their policy.

infra/library/rabbitmq/route_refresh.py explains the race. Its timer heals it, but not every broker has that timer.
"""

import shlex
from collections.abc import Collection

from eco2._cli.broker_pod import BrokerPod
from eco2._cli.doctor.remedies import broker_command
from eco2._cli.doctor.snapshot import join_names
from eco2._cli.findings import Finding, failed_finding, ok_finding, warning_finding
from eco2._engine.kubectl import ClusterError, name_of, namespace_of

SUBJECT = "dead-letter routes"
REAPPLY_POLICIES = "lists:foreach(fun rabbit_quorum_queue:policy_changed/1, rabbit_amqqueue:list_by_type(quorum))."
"""Makes each worker read its route again."""


def check_forwarding(broker: str, server: BrokerPod, queues: Collection[tuple[str, str]]) -> Finding:
    """``queues`` has the vhost and name of each queue that the stack declares on this broker."""
    try:
        outdated = server.list_outdated_forwarders()
    except ClusterError as error:
        return warning_finding(SUBJECT, f"Doctor cannot tell whether {broker} forwards dead letters. {error}")
    names = [f"{name} (vhost {vhost})" for vhost, name in outdated if (vhost, name) in queues]
    if not names:
        return ok_finding(SUBJECT, f"None of the stack's queues on {broker} uses an outdated route.")
    fix = f"rabbitmqctl eval {shlex.quote(REAPPLY_POLICIES)}"
    return failed_finding(
        SUBJECT,
        f"RabbitMQ has not applied the dead-letter route of {join_names(names)}. Retries and dead letters stay in "
        "the queue, or follow its previous route. This command applies the route, and keeps all messages.",
        command=broker_command(namespace_of(server.pod), name_of(server.pod), fix),
    )
