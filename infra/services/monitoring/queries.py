"""PromQL fragments that alerts and dashboards share. Queue names come from app/topology.py."""

from collections.abc import Iterable

from ...application import topology
from ...library.monitoring.queries import of_queues
from ...library.monitoring.rules import Rule

WORK_QUEUES = tuple(queue.name for queue in topology.WORK_QUEUES)
REPLAYED = topology.REPLAYED_QUEUES
CONSUMED_QUEUES = (*WORK_QUEUES, topology.DEAD_SCANS)
REPLAYED_DEAD_LETTERS = tuple(topology.dead_letter_queue(queue) for queue in REPLAYED)
UNDELIVERED_WEBHOOKS = topology.dead_letter_queue(topology.WEBHOOK_TASK.queue)
DEAD_LETTERS_FOR_PEOPLE = tuple(
    dead
    for dead in map(topology.dead_letter_queue, WORK_QUEUES)
    if dead not in (*REPLAYED_DEAD_LETTERS, UNDELIVERED_WEBHOOKS)
)
ARCHIVES = tuple(queue.name for queue in topology.ARCHIVES)
RETRY_QUEUES = tuple(queue.name for queue in topology.RETRY_QUEUES)
_REWARD_RETRIES = tuple(retry.name for retry in topology.REWARD_LADDER)
_DEAD_REWARDS = topology.dead_letter_queue(topology.REWARD_TASK.queue)
MODEL_QUEUES = (*(task.queue for task in topology.SCAN_TASKS), *(retry.name for retry in topology.VISION.delays))
"""The queues that hold a scan while it calls the model or waits for it. An added step may call it too."""
ALL_QUEUES = tuple(queue.name for queue in topology.QUEUES)

MESSAGES = "eco2:queue_messages"
READY = "eco2:queue_messages_ready"
UNACKED = "eco2:queue_messages_unacked"
CONSUMERS = "eco2:queue_consumers"

RECORDED = {
    MESSAGES: "rabbitmq_detailed_queue_messages",
    READY: "rabbitmq_detailed_queue_messages_ready",
    UNACKED: "rabbitmq_detailed_queue_messages_unacked",
    CONSUMERS: "rabbitmq_detailed_queue_consumers",
}
"""Recorded as one value per queue. The leader's broker reports it, but a former leader may keep reporting too."""

POST = 'route="/classify/async"'
"""Selects scan submissions in ``http_requests_total``."""

PUBLIC = 'envoy_http_conn_manager_prefix="public"'
"""Selects the client-facing listener in Envoy's metrics."""


def records() -> list[Rule]:
    return [
        Rule(name=name, expr=f'max by (queue) ({metric}{{vhost="{topology.VHOST}"}})')
        for name, metric in RECORDED.items()
    ]


def messages_in(queues: Iterable[str]) -> str:
    return of_queues(MESSAGES, queues)


def waiting_rewards() -> str:
    """Returns the lengths of the queues that hold rewards which have failed at least once.

    Other tasks share the retry queues, so these count only if a reward was retried lately, or if the workers' metrics
    are missing.
    """
    seconds = int(topology.REWARD_LADDER[-1].delay.total_seconds()) + 60
    retried = f'scan_tasks_ended_total{{task="{topology.REWARD_TASK.name}",end="retried"}}'
    none_retried = f"sum(increase({retried}[{seconds}s])) == 0"
    return f"{messages_in([_DEAD_REWARDS])} or ({messages_in(_REWARD_RETRIES)} unless on () {none_retried})"
