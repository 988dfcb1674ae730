"""Eco²'s alert rules. Each alert has a section in docs/runbooks.md."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace

import pulumi

from ...application import topology
from ...config.monitoring import AlertThresholdSettings
from ...library.engine.inputs import derive
from ...library.monitoring.brokers import (
    certificate_expiry_alert,
    missing_broker_alerts,
    resource_alarm_alerts,
    resource_warning_alerts,
)
from ...library.monitoring.held_dead_letters import build_held_alert
from ...library.monitoring.queries import of_queues
from ...library.monitoring.rules import Alert, Rule, critical, declare_rules, warning
from .. import namespaces
from . import burn_rate, queries
from .queries import PUBLIC, messages_in
from .targets import BROKER

FAILED = f'rate(scan_tasks_ended_total{{end="failed",task!="{topology.WEBHOOK_TASK.name}"}}[5m])'
"""The rate of failed tasks. Webhooks are excluded, because their failures depend on third-party servers."""
BURIED = "rate(scan_messages_buried_total[5m])"
"""The rate of malformed messages, which are rejected before any task runs."""

LOG_BYTES = 500 * 1024 * 1024
"""Half of the write-ahead log that PostgreSQL retains for Debezium (infra/services/postgres/postgres_config.py)."""
ARCHIVE_WINDOW = "1h"
TARGET_DOWN = "TargetDown"
GATEWAY_ERRORS = 0.05
"""``GatewayErrors`` fires when more than this share of requests fails."""


@dataclass(frozen=True, kw_only=True)
class AlertRulesArgs:
    namespace: pulumi.Input[str]
    settings: AlertThresholdSettings
    brokers: int
    release: str
    further: Mapping[str, Sequence[Rule]]
    """Additional rule groups for optional components, keyed by group name."""
    broker: str
    """The brokers' RabbitmqCluster, as NAMESPACE/NAME."""
    watched: Sequence[str]
    """The namespaces of the stack's scrape targets."""
    own_prometheus: bool
    """Whether the stack installs Prometheus. Otherwise, the alerts get the label ``namespace`` of their rules."""


class AlertRules(pulumi.ComponentResource):
    """Declares the PrometheusRule, with the label by which Prometheus selects it."""

    def __init__(self, name: str, args: AlertRulesArgs, opts: pulumi.ResourceOptions | None = None) -> None:
        super().__init__("eco2:monitoring:AlertRules", name, None, opts)
        groups = {**build_groups(args.settings, args.brokers, args.broker, args.watched), **args.further}
        labelled = groups if args.own_prometheus else derive(_label_with_namespace, groups, args.namespace)
        child = pulumi.ResourceOptions(parent=self)
        declare_rules(name, args.namespace, labelled, args.settings.runbooks, args.release, child)
        self.register_outputs({})


def _label_with_namespace(groups: Mapping[str, Sequence[Rule]], namespace: str) -> dict[str, list[Rule]]:
    """Gives all alerts one namespace, because an AlertmanagerConfig receives only the alerts of its own.

    The alerts that cover several namespaces keep the affected one in ``target_namespace``.
    """

    def label(rule: Rule) -> Rule:
        if not isinstance(rule, Alert):
            return rule
        covers_several = rule.name in (TARGET_DOWN, CERTIFICATE_ENDS.name)
        target = {"target_namespace": "{{ $labels.namespace }}"} if covers_several else {}
        return replace(rule, labels={**rule.labels, **target, "namespace": namespace})

    return {name: list(map(label, rules)) for name, rules in groups.items()}


def build_groups(
    settings: AlertThresholdSettings, brokers: int, broker: str, watched: Sequence[str]
) -> dict[str, Sequence[Rule]]:
    return {
        "eco2-records": queries.records(),
        "eco2-burn-rate": burn_rate.records(),
        "eco2-gateway": list(GATEWAY),
        "eco2-load": list(load(settings)),
        "eco2-messages": list(messages(settings)),
        "eco2-events": list(events(settings)),
        "eco2-brokers": list(brokers_alerts(brokers, broker)),
        "eco2-promises": [*burn_rate.alerts(), target_down(watched), CERTIFICATE_ENDS],
    }


_ANSWERED = 'scan_model_calls_total{outcome="answered"}'
MODEL = (
    critical(
        name="ModelMisconfigured",
        expr="max by (cause) (scan_model_misconfigured) > 0",
        summary="The model rejects calls: {{ $labels.cause }}",
        description="Affected scans wait until the model's configuration is fixed, and fail after 50 minutes.",
    ),
    critical(
        name="ModelNotAnswering",
        # The first window outlasts a scan's longest wait, but is too short for a single refusal to fire the alert.
        expr=(
            'sum by (model) (rate(scan_model_calls_total{outcome="unavailable"}[4m])) > 0 '
            f"unless sum by (model) (rate({_ANSWERED}[1m])) > 0 "
            # rate() misses the answers that a new pod gets before its first scrape.
            f"unless sum by (model) ({_ANSWERED} unless last_over_time({_ANSWERED}[1h] offset 1m)) > 0 "
            # Without the broker's metrics, scans may be waiting.
            f"unless on () sum(max_over_time({messages_in(queries.MODEL_QUEUES)}[1m])) == 0"
        ),
        lasting="5m",
        summary="The model {{ $labels.model }} answers no calls",
        description="For five minutes, scans have waited and no worker has got an answer. Scans fail after 50 minutes.",
    ),
)


def load(settings: AlertThresholdSettings) -> Iterator[Alert]:
    yield warning(
        name="QueueTooLong",
        expr=f"{messages_in(queries.WORK_QUEUES)} > ${{threshold}}",
        parameters={"threshold": settings.queue_messages},
        lasting="5m",
        summary="{{ $labels.queue }} has {{ $value }} messages",
        description="Messages arrive faster than they are finished. Workers are too few, or the model is saturated.",
    )
    yield warning(
        name="TooManyUnacked",
        expr=f"sum({of_queues(queries.UNACKED, queries.WORK_QUEUES)}) > ${{threshold}}",
        parameters={"threshold": settings.unacked_messages},
        lasting="10m",
        summary="{{ $value }} messages are unacknowledged",
        description="For ten minutes, consumers have held more messages than expected. They may be stuck.",
    )
    yield critical(
        name="QueueWithoutConsumers",
        expr=f"{of_queues(queries.CONSUMERS, queries.CONSUMED_QUEUES)} == 0",
        lasting="1m",
        summary="{{ $labels.queue }} has no consumers",
        description="Its messages are not being processed. They stay in the queue until they expire.",
    )
    yield warning(
        name="WorkersFull",
        expr="sum(scan_tasks_in_flight) > ${threshold}",
        parameters={"threshold": settings.active_tasks},
        lasting="10m",
        summary="{{ $value }} tasks are running",
        description="Nearly all worker threads have been busy for ten minutes. New scans may have to wait.",
    )
    yield from MODEL
    yield critical(
        name="TasksFail",
        expr=f"60 * ((sum({FAILED}) or vector(0)) + (sum({BURIED}) or vector(0))) > ${{threshold}}",
        parameters={"threshold": settings.failures_per_minute},
        lasting="1m",
        summary="{{ $value | humanize }} tasks fail per minute",
        description="The tasks ran out of retries or their messages are malformed. They are now dead letters.",
    )


def messages(settings: AlertThresholdSettings) -> Iterator[Alert]:
    yield warning(
        name="DeadLetters",
        expr=f"{messages_in(queries.DEAD_LETTERS_FOR_PEOPLE)} > 0",
        lasting="1m",
        summary="{{ $labels.queue }} has {{ $value }} messages",
        description="These scans have failed. They are not retried automatically.",
    )
    yield warning(
        name="WebhooksUndelivered",
        expr=f"{messages_in([queries.UNDELIVERED_WEBHOOKS])} > 0",
        lasting="1m",
        summary="{{ $value }} webhooks could not be delivered",
        description="The receivers were unavailable for a day or rejected them. Automatic retries have ended.",
    )
    yield warning(
        name="DeadLettersStay",
        expr=f"{messages_in(queries.REPLAYED_DEAD_LETTERS)} > 0",
        lasting="${seconds}s",
        parameters={"seconds": settings.replay_seconds},
        summary="{{ $labels.queue }} has {{ $value }} messages",
        description="Automatic replays have not emptied the queue. A dependency is down or rejects the messages.",
    )
    yield build_held_alert("", f'vhost="{topology.VHOST}"')
    yield warning(
        name="ArchiveGrew",
        expr=f"{messages_in(queries.ARCHIVES)} > min_over_time({messages_in(queries.ARCHIVES)}[{ARCHIVE_WINDOW}])",
        summary="{{ $labels.queue }} has grown to {{ $value }} messages",
        description="A failed reward or scan was archived in the last hour. It will be deleted in 30 days.",
    )
    yield critical(
        name="UnroutedMessages",
        expr=f"{messages_in([topology.UNROUTED_QUEUE])} > 0",
        lasting="1m",
        summary="{{ $value }} messages matched no queue",
        description="A binding is missing, or a publisher uses an unknown routing key.",
    )
    yield critical(
        name="OutboxWaits",
        expr="max(scan_outbox_oldest_seconds) > ${threshold}",
        parameters={"threshold": settings.outbox_seconds},
        lasting="30s",
        summary="An accepted scan has been waiting for the broker for {{ $value | humanizeDuration }}",
        description="The API accepts scans but cannot publish them. It answers 429 once the outbox is full.",
    )
    reward = [topology.REWARD_TASK.queue]
    yield warning(
        name="RewardsPending",
        expr=f"sum({of_queues(queries.READY, reward)}) + sum({queries.waiting_rewards()}) > 0",
        lasting="${seconds}s",
        parameters={"seconds": settings.reward_pending_seconds},
        summary="{{ $value }} rewards are waiting",
        description="Users get answers without rewards, because Character or its database is unavailable.",
    )


def events(settings: AlertThresholdSettings) -> Iterator[Alert]:
    """Yields the Kafka alerts. They never fire without Kafka, because their metrics do not exist then."""
    waiting = f'sum by (queue) (kafka_consumer_lag{{namespace="{namespaces.EVENTS}"}})'
    saved = "sum by (queue) (rate(batch_saved_total[5m]))"
    yield warning(
        name="EventsWait",
        expr=f"{waiting} > ${{threshold}} or ({waiting} > 0 unless {saved} > 0)",
        parameters={"threshold": settings.queue_messages},
        lasting="5m",
        summary="{{ $value }} events are waiting for {{ $labels.queue }}",
        description="events-worker is stuck or cannot keep up with the events. Kafka keeps them for 7 days.",
    )
    yield warning(
        name="DebeziumStopped",
        expr="max(outbox_connector_running) == 0",
        lasting="5m",
        summary="Debezium is not reading the outbox",
        description="Rewards and users' histories are delayed. PostgreSQL retains its write-ahead log meanwhile.",
    )
    yield critical(
        name="OutboxLogFull",
        expr=f"max(outbox_lag_bytes) > {LOG_BYTES}",
        lasting="1m",
        summary="PostgreSQL retains {{ $value | humanize1024 }}B of write-ahead log for Debezium",
        description="At 1 GB, PostgreSQL deletes the unread log. Its events are then resent from the event store.",
    )
    yield critical(
        name="EventsMissing",
        expr="min(outbox_replay_pending) == 1",
        lasting="10m",
        summary="Events have not reached Kafka",
        description="Debezium lost its replication slot, and the missed events have not been resent yet.",
    )


def brokers_alerts(brokers: int, broker: str) -> Iterator[Alert]:
    """``broker`` is the NAMESPACE/NAME of the brokers' Service. Other brokers may have the same ``job`` label."""
    namespace, _, service = broker.partition("/")
    own = (f'namespace="{namespace}"', f'service="{service}"')
    queues = len(queries.ALL_QUEUES)
    yield from missing_broker_alerts(BROKER, brokers, "scans wait in the outbox", *own)
    yield critical(
        name="QueueWithoutLeader",
        expr=f"(count({messages_in(queries.ALL_QUEUES)}) or vector(0)) < ${{queues}}",
        parameters={"queues": queues},
        lasting="2m",
        summary="Only {{ $value }} queues report metrics",
        description=f"There should be {queues} queues. The others have no leader or were deleted.",
    )
    yield from resource_alarm_alerts(BROKER, "Scans wait in the outbox.", *own)
    yield from resource_warning_alerts(BROKER, *own)


MINUTES = "2m"
"""The rate window of the gateway's alerts. Their ``for`` duration is longer, so a single failure fires none."""


def answered(status_class: str = "") -> str:
    """Returns a query for the gateway's responses per second. A ``status_class`` of "5" selects 5xx responses."""
    class_matcher = f',envoy_response_code_class="{status_class}"' if status_class else ""
    return f"sum(rate(envoy_http_downstream_rq_xx{{{PUBLIC}{class_matcher}}}[{MINUTES}]))"


def keeps_growing(counter: str) -> str:
    return f"sum(rate({counter}{{{PUBLIC}}}[{MINUTES}])) > 0"


GATEWAY = (
    critical(
        name="GatewayErrors",
        expr=f"{answered('5')} / {answered()} > {GATEWAY_ERRORS}",
        lasting="3m",
        summary="{{ $value | humanizePercentage }} of all requests fail",
        description="Clients get 5xx responses. The API is unreachable from the gateway or returns errors.",
    ),
    critical(
        name="AuthzUnreachable",
        expr=keeps_growing("envoy_http_ext_authz_error"),
        lasting="3m",
        summary="The gateway cannot reach authz",
        description="The gateway rejects every request that needs a token, so users cannot submit photos.",
    ),
    critical(
        name="IssuerKeysUnreachable",
        expr=keeps_growing("envoy_http_jwt_authn_jwks_fetch_failed"),
        lasting="3m",
        summary="The gateway cannot fetch the token issuer's keys",
        description="Tokens signed with a new key are rejected. A new gateway pod would reject all tokens.",
    ),
)


def target_down(watched: Sequence[str]) -> Alert:
    return warning(
        name=TARGET_DOWN,
        expr=f'up{{namespace=~"{"|".join(watched)}"}} == 0',
        lasting="5m",
        summary="Prometheus cannot scrape {{ $labels.job }} in {{ $labels.namespace }}",
        description="The pod {{ $labels.pod }} is down, or a NetworkPolicy blocks Prometheus.",
    )


CERTIFICATE_ENDS = certificate_expiry_alert(namespaces.RABBITMQ, namespaces.OPERATORS)
