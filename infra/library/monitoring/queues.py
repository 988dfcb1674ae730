"""The monitor, alerts and panels of the queues in one vhost. All of their metrics come from the broker."""

import re
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

import pulumi

from ..engine.inputs import derive
from ..kubernetes.labels import selector
from .brokers import BROKER_METRICS_PORT_NAME
from .held_dead_letters import build_held_alert
from .panels import Panel, Unit
from .per_component import ComponentMonitoring
from .queries import build_job_selector, build_queue_matcher
from .rules import Alert, critical, warning
from .targets import QUEUE_FAMILIES, build_job_relabeling, endpoint, per_queue_endpoint

_NEARLY_FULL = 0.9
_ACKED = "rabbitmq_detailed_queue_messages_acked_total"


@dataclass(frozen=True, kw_only=True)
class Wording:
    """The terms that a component's users know. Its alerts and panels use them."""

    alert_prefix: str = "Vhost"
    owner: str = "vhost"
    message: str = "message"
    consumer: str = "client"
    dead_letter_causes: str = "rejected, expired, unroutable or delivered too often"


@dataclass(frozen=True)
class Capacity:
    """A limit at which a queue refuses new messages."""

    queue: str
    limit: pulumi.Input[str | int]
    is_in_bytes: bool


@dataclass(frozen=True, kw_only=True)
class WatchedQueues:
    work: Sequence[str]
    """The queues that consumers should keep short."""
    dead_letters: Sequence[str]
    holding: Sequence[str] = ()
    """Retry queues and streams, in which messages are meant to stay."""
    patterns: Sequence[str] = ()
    """Regular expressions for further queues, which only get metrics."""
    capacities: Sequence[Capacity] = ()
    prompt: Sequence[str] = ()
    """The work queues whose consumers should acknowledge a message within minutes."""
    may_delay: bool = False
    """Whether the work queues can delay redeliveries. A delayed message is neither ready nor unacknowledged."""
    wording: Wording = Wording()

    @property
    def names(self) -> list[str]:
        return [*self.work, *self.dead_letters, *self.holding]

    def declare_monitor(
        self, watch: ComponentMonitoring, part: str, broker: Mapping[str, pulumi.Input[str]], vhost: pulumi.Input[str]
    ) -> None:
        scraped = derive(self._build_endpoint, watch.job_label(part), broker["name"], vhost)
        watch.declare_monitor(part, derive(selector, broker["name"], "rabbitmq"), scraped, broker["namespace"])

    def _build_endpoint(self, job: str, broker: str, vhost: str) -> dict[str, Any]:
        """Returns an endpoint that uses the pods' port, because a TLS broker's Service may list only the TLS port."""
        needs_bytes = self.capacities or self.may_delay
        families = (*QUEUE_FAMILIES, "queue_delivery_metrics", *(["queue_metrics"] if needs_bytes else []))
        page = endpoint(BROKER_METRICS_PORT_NAME) | per_queue_endpoint(vhost, families)
        page["targetPort"] = page.pop("port")
        kept = "|".join((*map(re.escape, self.names), *self.patterns))
        return page | {
            # The brokers' headless Service has the same labels, and leads to the same pods.
            "relabelings": [
                _build_keep_relabeling("__meta_kubernetes_service_name", re.escape(broker)),
                build_job_relabeling(job),
            ],
            # Clients can declare temporary queues with new names, each of which would be a new series.
            "metricRelabelings": [_build_keep_relabeling("queue", kept)],
        }

    def build_alerts(self, job: str, backlog: int) -> Iterator[Alert]:
        wording = self.wording
        if self.work:
            yield from self._build_backlog_alerts(job, backlog)
        if self.prompt:
            yield self._build_stuck_alert(job)
        if self.capacities:
            yield self._build_capacity_alert(job)
        if self.dead_letters:
            yield warning(
                name=f"{wording.alert_prefix}DeadLetters",
                expr=f"{_query_queues(job, 'messages', self.dead_letters)} > 0",
                lasting="1m",
                summary="{{ $labels.queue }} has {{ $value }} messages",
                description=f"These {wording.message}s were {wording.dead_letter_causes}. They are not retried.",
            )
        yield build_held_alert(wording.alert_prefix, f'job="{job}"', may_delay=self.may_delay)
        yield critical(
            name=f"{wording.alert_prefix}QueueMissing",
            expr=f"(count({_query_queues(job, 'messages', self.names)}) or vector(0)) < ${{queues}}",
            parameters={"queues": len(self.names)},
            lasting="5m",
            summary=f"The broker reports {{{{ $value }}}} of the {wording.owner}'s {len(self.names)} queues",
            description="The others are gone or have no leader, or Prometheus cannot reach the broker.",
        )

    def _build_backlog_alerts(self, job: str, backlog: int) -> Iterator[Alert]:
        prefix = self.wording.alert_prefix
        messages = f"{self.wording.message}s"
        consumer = self.wording.consumer
        waiting = self._query_waiting(job)
        yield critical(
            name=f"{prefix}QueueWithoutConsumers",
            # An empty queue needs no consumer: its workers may have been scaled to zero.
            expr=f"{waiting} > 0 and {_query_queues(job, 'consumers', self.work)} == 0",
            lasting="5m",
            summary=f"{{{{ $value }}}} {messages} wait in {{{{ $labels.queue }}}}, and no {consumer} consumes it",
            description=f"The {consumer}s do not start, or cannot reach the broker. The {messages} stay in the queue.",
        )
        yield warning(
            name=f"{prefix}QueueTooLong",
            expr=f"{waiting} > ${{threshold}}",
            parameters={"threshold": backlog},
            lasting="10m",
            summary=f"{{{{ $value }}}} {messages} wait in {{{{ $labels.queue }}}}",
            description=f"{messages.capitalize()} arrive faster than the {consumer}s finish them.",
        )

    def _build_stuck_alert(self, job: str) -> Alert:
        """Requires a counter that stands still. A missing one proves nothing: not every protocol has it."""
        wording = self.wording
        acked = build_job_selector(_ACKED, job, build_queue_matcher(self.prompt))
        held = _query_queues(job, "messages_unacked", self.prompt)
        return warning(
            name=f"{wording.alert_prefix}ConsumersStuck",
            expr=f"{held} > 0 and sum by (queue) (increase({acked}[2m])) == 0",
            lasting="15m",
            summary=f"The {wording.consumer}s of {{{{ $labels.queue }}}} hold {{{{ $value }}}} {wording.message}s",
            description="They have acknowledged none for 15 minutes. They hang, or reject everything.",
        )

    def _build_capacity_alert(self, job: str) -> Alert:
        groups: defaultdict[tuple[object, bool], list[str]] = defaultdict(list)
        for capacity in self.capacities:
            groups[capacity.limit, capacity.is_in_bytes].append(capacity.queue)
        conditions = (
            f"{_query_undelivered(job, queues, is_in_bytes=is_in_bytes)} > {_NEARLY_FULL} * {limit}"
            for (limit, is_in_bytes), queues in groups.items()
        )
        return critical(
            name=f"{self.wording.alert_prefix}QueueFull",
            expr=" or ".join(conditions),
            lasting="1m",
            summary=f"{{{{ $labels.queue }}}} is more than {_NEARLY_FULL:.0%} full",
            description="A full queue refuses new messages. A publisher that does not wait for confirms loses them.",
        )

    def _query_waiting(self, job: str) -> str:
        return _query_undelivered(job, self.work) if self.may_delay else _query_queues(job, "messages_ready", self.work)

    def build_panels(self, job: str) -> Iterator[Panel]:
        message = self.wording.message
        consumer = self.wording.consumer
        subject = f"{message.capitalize()}s that"
        prefetched = f"They run, or a {consumer} has prefetched them."
        if self.work:
            yield Panel(f"{subject} wait", Unit.COUNT, {"{{queue}}": self._query_waiting(job)}, "")
        for title, metric, names, description in (
            (f"{subject} {consumer}s hold", "messages_unacked", self.work, prefetched),
            ("Consumers", "consumers", self.work, ""),
            ("Dead letters", "messages", self.dead_letters, f"These {message}s are not retried automatically."),
            ("Retry queues and streams", "messages", self.holding, ""),
        ):
            if names:
                yield Panel(title, Unit.COUNT, {"{{queue}}": _query_queues(job, metric, names)}, description)
        if not self.work:
            return
        for verb, event, description in (
            ("acknowledged", "acked", f"The broker cannot tell a {message} that fails from one that succeeds."),
            ("delivered again", "redelivered", f"Their {consumer} was stopped or lost before it finished them."),
        ):
            metric = f"rabbitmq_detailed_queue_messages_{event}_total"
            rate = f"sum by (queue) (rate({build_job_selector(metric, job, build_queue_matcher(self.work))}[5m]))"
            yield Panel(f"{subject} are {verb}", Unit.PER_SECOND, {"{{queue}}": rate}, description)


def build_gauge_query(job: str, metric: str, matcher: str) -> str:
    """Returns one value per queue. The leader reports it, and a former leader may keep reporting a stale value."""
    return f"max by (queue) ({build_job_selector(f'rabbitmq_detailed_queue_{metric}', job, matcher)})"


def _query_queues(job: str, metric: str, queues: Sequence[str]) -> str:
    return build_gauge_query(job, metric, build_queue_matcher(queues))


def _query_undelivered(job: str, queues: Sequence[str], *, is_in_bytes: bool = False) -> str:
    """Counts what no consumer holds: ready and delayed messages, and dead letters that have not left yet."""
    unit = "_bytes" if is_in_bytes else ""
    total, unacked = (
        build_job_selector(f"rabbitmq_detailed_queue_{metric}{unit}", job, build_queue_matcher(queues))
        for metric in ("messages", "messages_unacked")
    )
    return f"max by (queue) ({total} - {unacked})"


def _build_keep_relabeling(label: str, pattern: str) -> dict[str, Any]:
    return {"action": "keep", "sourceLabels": [label], "regex": pattern}
