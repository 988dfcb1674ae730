"""The alerts: one row each. docs/runbooks.md says of each what to do."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

import pulumi

from ..._app import topology
from ...config.monitoring import Alerts
from ...library.monitoring.brokers import _alarms, _certificate_ends, _missing
from ...library.monitoring.objects import RELEASE
from ...library.monitoring.queries import of_queues
from ...library.monitoring.rules import Alert, Rule, _declare_rules, _groups, critical, warning
from .. import namespaces
from . import burn_rate, queries
from .queries import PUBLIC, messages_in
from .targets import BROKER

FAILED = f'rate(scan_tasks_ended_total{{end="failed",task!="{topology.WEBHOOK_TASK.name}"}}[5m])'
"""Without webhooks, which fail when somebody else's server does."""
BURIED = "rate(scan_messages_buried_total[5m])"
"""Messages that no task could be made of: rejected as well, but by no task."""

LOG_BYTES = 500 * 1024 * 1024
"""Half of what PostgreSQL keeps for Debezium (infra/services/postgres/postgres_config.py)."""
ARCHIVE_WINDOW = "1h"
GATEWAY_ERRORS = 0.05
"""The share of requests that fail above which it is told."""


@dataclass(frozen=True, kw_only=True)
class AlertRulesArgs:
    namespace: pulumi.Input[str]
    settings: Alerts
    brokers: int
    release: str = RELEASE
    further: Mapping[str, Sequence[Rule]] = field(default_factory=dict)
    """Groups of rules for what only some stacks have, by their names."""


class AlertRules(pulumi.ComponentResource):
    """The PrometheusRule. A Prometheus takes it up by its label."""

    def __init__(self, name: str, args: AlertRulesArgs, opts: pulumi.ResourceOptions | None = None) -> None:
        super().__init__("eco2:monitoring:AlertRules", name, None, opts)
        spec = rules_spec(args.settings, args.brokers)
        spec["groups"] += _groups(args.further, args.settings.runbooks)["groups"]
        _declare_rules(name, args.namespace, spec, args.release, pulumi.ResourceOptions(parent=self))
        self.register_outputs({})


def rules_spec(settings: Alerts, brokers: int) -> dict[str, Any]:
    """Also what ``promtool`` reads."""
    groups: dict[str, Sequence[Rule]] = {
        "eco2-records": queries.records(),
        "eco2-burn-rate": burn_rate.records(),
        "eco2-gateway": list(GATEWAY),
        "eco2-load": list(load(settings)),
        "eco2-messages": list(messages(settings)),
        "eco2-events": list(events(settings)),
        "eco2-brokers": list(brokers_alerts(brokers)),
        "eco2-promises": [*burn_rate.alerts(), TARGET_DOWN, CERTIFICATE_ENDS],
    }
    return _groups(groups, settings.runbooks)


def load(settings: Alerts) -> Iterator[Alert]:
    yield warning(
        name="QueueTooLong",
        expr=f"{messages_in(queries.WORK_QUEUES)} > {settings.queue_messages}",
        lasting="5m",
        summary="{{ $labels.queue }} has {{ $value }} messages",
        description="More arrive than the workers get done, so that each scan waits longer than the one before it.",
    )
    yield warning(
        name="TooManyUnacked",
        expr=f"sum({of_queues(queries.UNACKED, queries.WORK_QUEUES)}) > {settings.unacked_messages}",
        lasting="10m",
        summary="{{ $value }} messages are with consumers and not done",
        description="Consumers hold more messages than they have slots, and have not got on for ten minutes.",
    )
    yield critical(
        name="QueueWithoutConsumers",
        expr=f"{of_queues(queries.CONSUMERS, queries.CONSUMED_QUEUES)} == 0",
        lasting="1m",
        summary="Nobody consumes {{ $labels.queue }}",
        description="Its messages wait. Nothing is lost before they expire, but nothing gets done either.",
    )
    yield warning(
        name="WorkersFull",
        expr=f"sum(scan_tasks_in_flight) > {settings.active_tasks}",
        lasting="10m",
        summary="{{ $value }} tasks run at the same time",
        description="Nearly each slot of the workers has been taken for ten minutes, new scans wait for one.",
    )
    yield critical(
        name="ModelMisconfigured",
        expr="max by (cause) (scan_model_misconfigured) > 0",
        summary="The model refuses calls: {{ $labels.cause }}",
        description="No scan gets an answer until somebody repairs it. Scans wait for up to an hour and then fail.",
    )
    yield critical(
        name="TasksFail",
        expr=f"60 * ((sum({FAILED}) or vector(0)) + (sum({BURIED}) or vector(0))) > {settings.failures_per_minute}",
        lasting="1m",
        summary="{{ $value | humanize }} tasks fail a minute",
        description="They have used up their retries or cannot be read, and are among the dead letters.",
    )


def messages(settings: Alerts) -> Iterator[Alert]:
    yield warning(
        name="DeadLetters",
        expr=f"{messages_in(queries.DEAD_LETTERS_FOR_PEOPLE)} > 0",
        lasting="1m",
        summary="{{ $labels.queue }} has {{ $value }} messages",
        description="Their scans have failed. Nobody but people tries these messages again.",
    )
    yield warning(
        name="WebhooksUndelivered",
        expr=f"{messages_in([queries.UNDELIVERED_WEBHOOKS])} > 0",
        lasting="1m",
        summary="{{ $value }} webhooks could not be delivered",
        description="Their receivers have been away for a day, or refuse them. Nobody but people tries them again.",
    )
    yield warning(
        name="DeadLettersStay",
        expr=f"{messages_in(queries.REPLAYED_DEAD_LETTERS)} > 0",
        lasting=f"{settings.replay_seconds}s",
        summary="{{ $labels.queue }} has {{ $value }} messages",
        description="The automatic replays have not emptied it: what they need is down, or does not want them.",
    )
    yield warning(
        name="ArchiveGrew",
        expr=f"{messages_in(queries.ARCHIVES)} > min_over_time({messages_in(queries.ARCHIVES)}[{ARCHIVE_WINDOW}])",
        summary="{{ $labels.queue }} has grown to {{ $value }} messages",
        description="Somebody's reward or scan was given up within the last hour. It is deleted in 30 days.",
    )
    yield critical(
        name="UnroutedMessages",
        expr=f"{messages_in([topology.UNROUTED_QUEUE])} > 0",
        lasting="1m",
        summary="{{ $value }} messages found no queue",
        description="A binding is missing, or a program publishes with a key that no binding has.",
    )
    yield critical(
        name="OutboxWaits",
        expr=f"max(scan_outbox_oldest_seconds) > {settings.outbox_seconds}",
        lasting="30s",
        summary="An accepted scan has been waiting for the broker for {{ $value | humanizeDuration }}",
        description="The API accepts scans and cannot pass them on. When the outbox is full it answers 429.",
    )
    reward = [topology.REWARD_TASK.queue]
    yield warning(
        name="RewardsPending",
        expr=f"sum({of_queues(queries.READY, reward)}) + sum({messages_in(queries.WAITING_REWARDS)}) > 0",
        lasting=f"{settings.reward_pending_seconds}s",
        summary="{{ $value }} rewards are waiting",
        description="Answers are shown, their rewards are not: Character or its database does not answer.",
    )


def events(settings: Alerts) -> Iterator[Alert]:
    """For those that go by Kafka. Where none do, nobody tells these series."""
    waiting = "sum by (queue) (kafka_consumer_lag)"
    saved = "sum by (queue) (rate(batch_saved_total[5m]))"
    yield warning(
        name="EventsWait",
        expr=f"{waiting} > {settings.queue_messages} or ({waiting} > 0 unless {saved} > 0)",
        lasting="5m",
        summary="{{ $value }} events wait for {{ $labels.queue }}",
        description="events-worker does not get on, or not as fast as events come. Kafka keeps them for 7 days.",
    )
    yield warning(
        name="DebeziumStopped",
        expr="max(outbox_connector_running) == 0",
        lasting="5m",
        summary="Debezium does not read the outbox",
        description="Rewards, and what users see of themselves, wait. PostgreSQL keeps its log for Debezium.",
    )
    yield critical(
        name="OutboxLogFull",
        expr=f"max(outbox_lag_bytes) > {LOG_BYTES}",
        lasting="1m",
        summary="PostgreSQL keeps {{ $value | humanize1024 }}B of its log for Debezium",
        description="It keeps 1 GB, and then deletes events that Kafka has not got. The event store has them still.",
    )
    yield critical(
        name="EventsMissing",
        expr="min(outbox_replay_pending) == 1",
        lasting="10m",
        summary="Events have not reached Kafka",
        description="Debezium's replication slot is gone, and its events were not sent again from the event store.",
    )


def brokers_alerts(brokers: int) -> Iterator[Alert]:
    queues = len(queries.ALL_QUEUES)
    yield from _missing(BROKER, brokers, "scans wait in the outbox")
    yield critical(
        name="QueueWithoutLeader",
        expr=f"(count({messages_in(queries.ALL_QUEUES)}) or vector(0)) < {queues}",
        lasting="2m",
        summary="Only {{ $value }} queues are told of",
        description=f"A queue's leader tells of it. There are {queues}: the others have none, or are gone.",
    )
    yield from _alarms("", "Scans wait in the outbox.")


MINUTES = "2m"
"""What the gateway's alerts look back on. They last longer, so that one failure does not fire them."""


def answered(status_class: str = "") -> str:
    """Requests a second that the gateway has answered, with 5xx for the class 5."""
    of_class = f',envoy_response_code_class="{status_class}"' if status_class else ""
    return f"sum(rate(envoy_http_downstream_rq_xx{{{PUBLIC}{of_class}}}[{MINUTES}]))"


def keeps_growing(counter: str) -> str:
    return f"sum(rate({counter}{{{PUBLIC}}}[{MINUTES}])) > 0"


GATEWAY = (
    critical(
        name="GatewayErrors",
        expr=f"{answered('5')} / {answered()} > {GATEWAY_ERRORS}",
        lasting="3m",
        summary="{{ $value | humanizePercentage }} of all requests fail",
        description="Clients are told to come back later. The API does not answer the gateway, or answers with errors.",
    ),
    critical(
        name="AuthzUnreachable",
        expr=keeps_growing("envoy_http_ext_authz_error"),
        lasting="3m",
        summary="authz does not answer the gateway",
        description="Nobody can send a photo: the gateway refuses whoever it cannot ask about.",
    ),
    critical(
        name="IssuerKeysUnreachable",
        expr=keeps_growing("envoy_http_jwt_authn_jwks_fetch_failed"),
        lasting="3m",
        summary="The gateway cannot fetch the keys of the tokens' issuer",
        description="Tokens with a new key are refused, and a gateway pod that starts refuses all of them.",
    ),
)

TARGET_DOWN = warning(
    name="TargetDown",
    expr="up == 0",
    lasting="5m",
    summary="{{ $labels.job }} of {{ $labels.namespace }} does not tell how it is",
    description="Its pod {{ $labels.pod }} is down, or a NetworkPolicy keeps Prometheus from it.",
)

CERTIFICATE_ENDS = _certificate_ends(namespaces.RABBITMQ, namespaces.OPERATORS)
