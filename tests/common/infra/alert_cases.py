"""The cases with which promtool tests the alert rules."""

import subprocess
import sys
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import yaml

from app import topology
from infra.services.monitoring.queries import ALL_QUEUES, ARCHIVES
from tests.common.recording import Recording
from tests.common.stacks import ROOT

PROMTOOL = Path(sys.executable).with_name("promtool")
VISION = topology.VISION.queue
REWARD = topology.REWARD_TASK.queue
DEAD_VISION = topology.dead_letter_queue(VISION)
DEAD_REWARD = topology.dead_letter_queue(REWARD)
DEAD_WEBHOOK = topology.dead_letter_queue(topology.WEBHOOK_TASK.queue)
RUNG = topology.REWARD_LADDER[1].name
MODEL_WAIT = topology.SCAN_WAITS[0].name
ARCHIVE = ARCHIVES[0]


def series(metric: str, values: str, **labels: str) -> dict[str, str]:
    """Returns an input series. ``values`` uses promtool's notation, ``start+stepxcount``."""
    pairs = ",".join(f'{name}="{value}"' for name, value in labels.items())
    return {"series": f"{metric}{{{pairs}}}", "values": values}


def queue(name: str, values: str, what: str = "", instance: str = "0") -> dict[str, str]:
    metric = f"rabbitmq_detailed_queue_messages{what}"
    return series(metric, values, vhost=topology.VHOST, queue=name, job="rabbitmq-queues", instance=instance)


def consumers(name: str, values: str) -> dict[str, str]:
    return series("rabbitmq_detailed_queue_consumers", values, vhost=topology.VHOST, queue=name)


def posts(status: str, values: str) -> dict[str, str]:
    return series("http_requests_total", values, route="/classify/async", status=status, job="scan-api")


@dataclass(frozen=True, kw_only=True)
class AlertCase:
    """An alert's input series, and the minutes at which it must fire or stay silent."""

    alert: str
    given: Sequence[dict[str, str]]
    silent: Sequence[int] = ()
    fires: Sequence[int] = ()
    computed_every: int = 1
    """The evaluation interval in minutes. Rules that span days are slow to evaluate every minute."""
    sample_interval: str = "1m"


def gateway_series(metric: str, values: str, **labels: str) -> dict[str, str]:
    return series(f"envoy_http_{metric}", values, envoy_http_conn_manager_prefix="public", **labels)


def response_series(status_class: str, values: str) -> dict[str, str]:
    return gateway_series("downstream_rq_xx", values, envoy_response_code_class=status_class)


def waiting_events(values: str, saved: str) -> list[dict[str, str]]:
    lag = series("kafka_consumer_lag", values, queue=REWARD, namespace="events")
    return [lag, series("batch_saved_total", saved, queue=REWARD)]


def broker(metric: str, values: str, **labels: str) -> dict[str, str]:
    own = {"job": "rabbitmq", "namespace": "rabbitmq", "service": "eco2-rabbitmq", "pod": "a"}
    return series(metric, values, **own | labels)


def other_brokers(metric: str, values: str) -> list[dict[str, str]]:
    return [broker(metric, values, namespace="theirs"), broker(metric, values, service="theirs")]


def memory(used: str, **labels: str) -> list[dict[str, str]]:
    return [
        broker("rabbitmq_process_resident_memory_bytes", used, **labels),
        broker("rabbitmq_resident_memory_limit_bytes", "1000x200", **labels),
    ]


def disk(free: str, **labels: str) -> list[dict[str, str]]:
    """The alarm starts at 3000, as it does at 3 GiB by default."""
    return [
        broker("rabbitmq_disk_space_available_bytes", free, **labels),
        broker("rabbitmq_disk_space_available_limit_bytes", "3000x200", **labels),
    ]


def certificate(days: int, **labels: str) -> dict[str, str]:
    return series("certmanager_certificate_expiration_timestamp_seconds", f"{days * 86400}x90", **labels)


def model_calls(outcome: str, values: str, pod: str = "a", model: str = "eyes") -> dict[str, str]:
    return series("scan_model_calls_total", values, outcome=outcome, pod=pod, model=model)


def retries(total: str, ready: str = "0x80", unacked: str = "0x80") -> list[dict[str, str]]:
    return [queue(RUNG, total), queue(RUNG, ready, "_ready"), queue(RUNG, unacked, "_unacked")]


CASES = {
    "one retry is held": AlertCase(alert="DeadLettersHeld", given=retries("0x4 1x9 0x5"), silent=[9, 16], fires=[11]),
    "held retries pile up": AlertCase(alert="DeadLettersHeld", given=retries("9+50x20", "8x20"), fires=[6, 19]),
    "one retry is held while a few others pass": AlertCase(
        alert="DeadLettersHeld", given=retries(" ".join(["1x8 2"] * 8)), sample_interval="15s", fires=range(6, 19)
    ),
    "retries wait for their delay": AlertCase(
        alert="DeadLettersHeld", given=retries("9x20", "7x20", "2x20"), silent=[19]
    ),
    "steady retries are in transit at every scrape": AlertCase(
        alert="DeadLettersHeld",
        given=retries(" ".join(["3 1 1 2 7 4 4 9 32 2"] * 8)),
        sample_interval="15s",
        silent=range(19),
    ),
    "events that nobody works on": AlertCase(
        alert="EventsWait", given=waiting_events("0x4 3x20", "0+9x4 36x20"), silent=[4, 8], fires=[18]
    ),
    "events that are worked on as they come": AlertCase(
        alert="EventsWait", given=waiting_events("20x20", "0+900x20"), silent=[8, 19]
    ),
    "more events than are worked on": AlertCase(
        alert="EventsWait", given=waiting_events("0+600x20", "0+900x20"), silent=[5], fires=[12]
    ),
    "a Debezium that starts": AlertCase(
        alert="DebeziumStopped", given=[series("outbox_connector_running", "0x2 1x17")], silent=[2, 8, 19]
    ),
    "a Debezium that does not start": AlertCase(
        alert="DebeziumStopped", given=[series("outbox_connector_running", "1x2 0x17")], silent=[2, 6], fires=[10]
    ),
    "log that nobody reads": AlertCase(
        alert="OutboxLogFull", given=[series("outbox_lag_bytes", "0+100000000x10")], silent=[3], fires=[8]
    ),
    "events of a lost slot that are not sent again": AlertCase(
        alert="EventsMissing", given=[series("outbox_replay_pending", "0x4 1x20")], silent=[4, 14], fires=[16]
    ),
    "events of a lost slot that are sent again": AlertCase(
        alert="EventsMissing", given=[series("outbox_replay_pending", "0x4 1x2 0x17")], silent=[6, 16]
    ),
    "a tenth of all requests fails": AlertCase(
        alert="GatewayErrors",
        given=[response_series("2", "0+90x20"), response_series("5", "0+10x20")],
        silent=[1],
        fires=[8],
    ),
    "one error in a quiet night": AlertCase(
        alert="GatewayErrors",
        given=[response_series("2", "0x20"), response_series("5", "0x5 1x15")],
        silent=[6, 8, 10, 19],
    ),
    "requests that are refused for good reasons": AlertCase(
        alert="GatewayErrors",
        given=[response_series("2", "0+90x20"), response_series("4", "0+90x20"), response_series("5", "0+1x20")],
        silent=[8, 19],
    ),
    "an authz that does not answer": AlertCase(
        alert="AuthzUnreachable", given=[gateway_series("ext_authz_error", "0x5 0+7x10")], silent=[5, 7], fires=[12]
    ),
    "one call of authz that takes too long": AlertCase(
        alert="AuthzUnreachable", given=[gateway_series("ext_authz_error", "0x5 1x15")], silent=[6, 8, 10, 19]
    ),
    "an issuer that is away": AlertCase(
        alert="IssuerKeysUnreachable",
        given=[gateway_series("jwt_authn_jwks_fetch_failed", "0x5 0+60x10")],
        silent=[5, 7],
        fires=[12],
    ),
    "keys that are fetched at the second try": AlertCase(
        alert="IssuerKeysUnreachable",
        given=[gateway_series("jwt_authn_jwks_fetch_failed", "0x5 1x15")],
        silent=[6, 8, 10, 19],
    ),
    "a queue above its threshold for five minutes": AlertCase(
        alert="QueueTooLong", given=[queue(VISION, "2001x20")], silent=[4], fires=[6]
    ),
    "a full load": AlertCase(alert="QueueTooLong", given=[queue(VISION, "1000x20")], silent=[19]),
    "a burst of three minutes": AlertCase(alert="QueueTooLong", given=[queue(VISION, "5000x3 0x20")], silent=[3, 10]),
    "a long dead letter queue is another alert's": AlertCase(
        alert="QueueTooLong", given=[queue(DEAD_VISION, "5000x20")], silent=[10]
    ),
    "messages that nobody finishes": AlertCase(
        alert="TooManyUnacked",
        given=[queue(VISION, "1000x20", "_unacked"), queue(topology.RULE.queue, "600x20", "_unacked")],
        silent=[9],
        fires=[11],
    ),
    "a full load that is worked on": AlertCase(
        alert="TooManyUnacked", given=[queue(topology.ANSWER.queue, "1000x20", "_unacked")], silent=[19]
    ),
    "the same queue told by two brokers counts once": AlertCase(
        alert="TooManyUnacked",
        given=[queue(VISION, "900x20", "_unacked", instance) for instance in "012"],
        silent=[19],
    ),
    "a queue that nobody consumes": AlertCase(
        alert="QueueWithoutConsumers",
        given=[consumers(VISION, "2x5 0x10"), consumers(REWARD, "1x15")],
        silent=[5, 6],
        fires=[8],
    ),
    "a dead letter queue has no consumers": AlertCase(
        alert="QueueWithoutConsumers", given=[consumers(DEAD_VISION, "0x15")], silent=[14]
    ),
    "slots that are taken for ten minutes": AlertCase(
        alert="WorkersFull",
        given=[series("scan_tasks_in_flight", "480x20", pod=pod) for pod in "ab"],
        silent=[9],
        fires=[11],
    ),
    "a busy hour": AlertCase(
        alert="WorkersFull", given=[series("scan_tasks_in_flight", "450x20", pod=pod) for pod in "ab"], silent=[19]
    ),
    "a key that has expired": AlertCase(
        alert="ModelMisconfigured",
        given=[series("scan_model_misconfigured", "0x5 1x5 0x10", cause="key", pod=pod) for pod in "ab"],
        silent=[4, 12],
        fires=[6],
    ),
    "a quota of 0 for one of two models": AlertCase(
        alert="ModelNotAnswering",
        given=[
            model_calls("unavailable", "0x19 1+5x39 200x40"),
            model_calls("answered", "0+1x19 20x39 21+1x40"),
            model_calls("answered", "0+1x100", model="mouth"),
        ],
        sample_interval="15s",
        silent=[9, 16],
        fires=[11, 14],
    ),
    "one scan that is told to wait for three minutes each time": AlertCase(
        alert="ModelNotAnswering",
        given=[model_calls("unavailable", " ".join(f"{count}x11" for count in range(7)))],
        sample_interval="15s",
        fires=range(8, 20),
    ),
    "a saturated model that answers one worker every four minutes": AlertCase(
        alert="ModelNotAnswering",
        given=[
            *(model_calls("unavailable", "0+50x80", pod) for pod in "ab"),
            model_calls("answered", " ".join(f"{count}x15" for count in range(5))),
        ],
        sample_interval="15s",
        silent=range(20),
    ),
    "a new pod answers the waiting scans before its first scrape": AlertCase(
        alert="ModelNotAnswering",
        given=[
            model_calls("unavailable", "0+5x16 stale"),
            model_calls("answered", "0x16 stale"),
            model_calls("answered", "_x17 10x60", pod="b"),
        ],
        sample_interval="15s",
        silent=range(20),
    ),
    "scans wait while an old pod misses some scrapes": AlertCase(
        alert="ModelNotAnswering",
        given=[
            model_calls("unavailable", "0x8 1+1x72"),
            model_calls("answered", " ".join(["9x7 stale"] * 9)),
            queue(MODEL_WAIT, "1x80"),
            queue(VISION, "0x80"),
        ],
        sample_interval="15s",
        fires=range(8, 20),
    ),
    "one scan times out four times, and then none waits": AlertCase(
        alert="ModelNotAnswering",
        given=[model_calls("unavailable", "0x4 1x3 2x3 3x3 4x60"), queue(VISION, "1x16 0x60")],
        sample_interval="15s",
        silent=range(20),
    ),
    "every call of a steady load times out": AlertCase(
        alert="ModelNotAnswering",
        given=[model_calls("unavailable", "0+1x80"), queue(VISION, "4x80"), queue(MODEL_WAIT, "0x80")],
        sample_interval="15s",
        fires=range(6, 20),
    ),
    "one refusal on a quiet day": AlertCase(
        alert="ModelNotAnswering",
        given=[model_calls("unavailable", "0x4 1x80")],
        sample_interval="15s",
        silent=range(20),
    ),
    "eleven failures a minute": AlertCase(
        alert="TasksFail",
        given=[series("scan_tasks_ended_total", "0+11x20", end="failed", task=VISION)],
        silent=[1],
        fires=[8],
    ),
    "nine failures a minute and many retries": AlertCase(
        alert="TasksFail",
        given=[
            series("scan_tasks_ended_total", "0+9x20", end="failed", task=VISION),
            series("scan_tasks_ended_total", "0+500x20", end="retried", task=VISION),
        ],
        silent=[8, 19],
    ),
    "messages that cannot be read are failures too": AlertCase(
        alert="TasksFail", given=[series("scan_messages_buried_total", "0+11x20")], fires=[8]
    ),
    "a scan's dead letter": AlertCase(
        alert="DeadLetters", given=[queue(DEAD_VISION, "0x5 1x10")], silent=[5], fires=[8]
    ),
    "a reward's dead letter is replayed": AlertCase(
        alert="DeadLetters", given=[queue(DEAD_REWARD, "1x20")], silent=[19]
    ),
    "a receiver's fault is none of ours": AlertCase(
        alert="TasksFail",
        given=[series("scan_tasks_ended_total", "0+99x20", end="failed", task=topology.WEBHOOK_TASK.name)],
        silent=[19],
    ),
    "a webhook that nobody takes": AlertCase(
        alert="WebhooksUndelivered", given=[queue(DEAD_WEBHOOK, "0x5 1x10")], silent=[5], fires=[8]
    ),
    "a webhook's dead letter is no scan's": AlertCase(
        alert="DeadLetters", given=[queue(DEAD_WEBHOOK, "1x20")], silent=[19]
    ),
    "a reward's dead letter that stays": AlertCase(
        alert="DeadLettersStay", given=[queue(DEAD_REWARD, "1x40")], silent=[19], fires=[21]
    ),
    "an archive that grows": AlertCase(
        alert="ArchiveGrew", given=[queue(ARCHIVE, "3x10 4x100")], silent=[9, 80], fires=[12, 60]
    ),
    "an archive that shrinks": AlertCase(alert="ArchiveGrew", given=[queue(ARCHIVE, "4x10 3x100")], silent=[12, 60]),
    "a message that found no queue": AlertCase(
        alert="UnroutedMessages", given=[queue(topology.UNROUTED_QUEUE, "1x10")], silent=[0], fires=[2]
    ),
    "a scan that the broker has not got": AlertCase(
        alert="OutboxWaits", given=[series("scan_outbox_oldest_seconds", "0+60x10", pod="a")], silent=[2], fires=[4]
    ),
    "a Redis that is away is another alert's": AlertCase(
        alert="OutboxWaits", given=[series("scan_outbox_oldest_seconds", "NaN NaN NaN NaN NaN", pod="a")], silent=[4]
    ),
    "rewards that are tried again and again": AlertCase(
        alert="RewardsPending",
        given=[queue(REWARD, "0x20", "_ready"), queue(RUNG, "0x3 5x15"), queue(DEAD_REWARD, "0x20")],
        silent=[3, 8],
        fires=[10],
    ),
    "retries of other tasks, and then of rewards": AlertCase(
        alert="RewardsPending",
        given=[
            queue(REWARD, "0x30", "_ready"),
            queue(RUNG, "5x30"),
            queue(DEAD_REWARD, "0x30"),
            series("scan_tasks_ended_total", "0x15 1+1x15", task=REWARD, end="retried"),
        ],
        silent=[7, 15],
        fires=[23],
    ),
    "rewards that are given": AlertCase(
        alert="RewardsPending",
        given=[queue(REWARD, "0x20", "_ready"), queue(REWARD, "40x20"), queue(RUNG, "0x20")],
        silent=[19],
    ),
    "a broker that is away for three minutes": AlertCase(
        alert="BrokerDown", given=[broker("up", "1x3 0x3 1x10")], silent=[5, 7]
    ),
    "a broker that stays away": AlertCase(alert="BrokerDown", given=[broker("up", "1x3 0x10")], silent=[7], fires=[10]),
    "no broker, and none that is known of": AlertCase(alert="NoMajority", given=[], silent=[0], fires=[2]),
    "a broker that answers": AlertCase(alert="NoMajority", given=[broker("up", "1x10")], silent=[9]),
    "other brokers make no majority": AlertCase(alert="NoMajority", given=other_brokers("up", "1x10"), fires=[2]),
    "other brokers replace none": AlertCase(alert="BrokerDown", given=other_brokers("up", "1x10"), fires=[6]),
    "other brokers' alarms": AlertCase(
        alert="DiskAlarm", given=other_brokers("rabbitmq_alarms_free_disk_space_watermark", "1x10"), silent=[9]
    ),
    "memory stays near the alarm": AlertCase(
        alert="BrokerMemoryHigh", given=memory("700x5 850x20"), silent=[5, 10], fires=[12]
    ),
    "memory peaks briefly": AlertCase(alert="BrokerMemoryHigh", given=memory("300x5 950x3 300x9"), silent=[9, 12]),
    "another broker's memory": AlertCase(
        alert="BrokerMemoryHigh", given=memory("950x20", namespace="theirs"), silent=[19]
    ),
    "a disk stays near the alarm": AlertCase(alert="BrokerDiskLow", given=disk("3500x20"), silent=[4], fires=[6]),
    "a disk fills in 140 minutes": AlertCase(
        alert="BrokerDiskLow", given=disk("10000-50x140"), silent=[15], fires=[30]
    ),
    "the write-ahead log grows and is truncated": AlertCase(
        alert="BrokerDiskLow", given=disk("9700-50x10 " * 6), silent=[8, 10, 21, 32, 60]
    ),
    "a burst on a large disk": AlertCase(
        alert="BrokerDiskLow", given=disk("50000-1000x10 40000x30"), silent=[8, 12, 30]
    ),
    "the smallest disk is empty": AlertCase(alert="BrokerDiskLow", given=disk("3900x20"), silent=[19]),
    "a queue that no broker tells of": AlertCase(
        alert="QueueWithoutLeader",
        given=[queue(name, "0x5 _x10" if name == VISION else "0x15") for name in ALL_QUEUES],
        silent=[4],
        fires=[14],
    ),
    "all queues": AlertCase(
        alert="QueueWithoutLeader", given=[queue(name, "0x15") for name in ALL_QUEUES], silent=[14]
    ),
    "a memory alarm": AlertCase(
        alert="MemoryAlarm",
        given=[broker("rabbitmq_alarms_memory_used_watermark", "0x5 1x5")],
        silent=[4],
        fires=[7],
    ),
    "a disk alarm": AlertCase(
        alert="DiskAlarm",
        given=[broker("rabbitmq_alarms_free_disk_space_watermark", "0x5 1x5")],
        silent=[4],
        fires=[7],
    ),
    "two percent of the POSTs fail": AlertCase(
        alert="PostErrorsFast", given=[posts("202", "0+98x120"), posts("503", "0+2x120")], fires=[70]
    ),
    "half a percent of the POSTs fail for an hour": AlertCase(
        alert="PostErrorsFast", given=[posts("202", "0+995x120"), posts("503", "0+5x120")], silent=[60]
    ),
    "errors that have ended are no alarm any more": AlertCase(
        alert="PostErrorsFast",
        given=[posts("202", "0+80x180"), posts("503", "0+20x60 1200x120")],
        fires=[58],
        silent=[100],
    ),
    "errors of others": AlertCase(
        alert="PostErrorsFast", given=[posts("202", "0+50x120"), posts("429", "0+50x120")], silent=[60, 119]
    ),
    "no POST at all": AlertCase(alert="PostErrorsFast", given=[posts("202", "5x120")], silent=[60]),
    "four per mille for a day and a half": AlertCase(
        alert="PostErrorsSlow",
        given=[posts("202", "0+996x2400"), posts("500", "0+4x2400")],
        fires=[2300],
        computed_every=5,
    ),
    "half a per mille": AlertCase(
        alert="PostErrorsSlow",
        given=[posts("202", "0+9995x2400"), posts("500", "0+5x2400")],
        silent=[2300],
        computed_every=5,
    ),
    "a certificate that nobody renews": AlertCase(
        alert="CertificateEnds", given=[certificate(13, namespace="rabbitmq")], silent=[30], fires=[65]
    ),
    "a certificate whose namespace Prometheus has renamed": AlertCase(
        alert="CertificateEnds",
        given=[certificate(13, namespace="cert-manager", exported_namespace="rabbitmq")],
        fires=[65],
    ),
    "another namespace's certificate": AlertCase(
        alert="CertificateEnds", given=[certificate(13, namespace="rabbitmq", exported_namespace="shop")], silent=[65]
    ),
    "a certificate of a month": AlertCase(
        alert="CertificateEnds", given=[certificate(30, namespace="rabbitmq")], silent=[85]
    ),
    "something that does not answer": AlertCase(
        alert="TargetDown", given=[series("up", "1x3 0x10", job="authz", namespace="auth")], silent=[7], fires=[10]
    ),
    "a Redis that cannot rewrite its file": AlertCase(
        alert="RedisRewriteFails",
        given=[
            series("redis_aof_last_bgrewrite_status", values, job="redis", namespace=namespace)
            for namespace, values in {"redis": "1x4 0x15", "theirs": "0x20"}.items()
        ],
        silent=[4, 14],
        fires=[16],
    ),
    "another application's target": AlertCase(
        alert="TargetDown", given=[series("up", "0x10", job="authz", namespace="theirs")], silent=[9]
    ),
    "another application's consumer lag": AlertCase(
        alert="EventsWait", given=[series("kafka_consumer_lag", "9000x20", namespace="theirs")], silent=[19]
    ),
}


def spec(stack: Recording) -> dict[str, Any]:
    return stack.one("PrometheusRule", "alerts").spec


def promtool(*arguments: str) -> None:
    assert PROMTOOL.exists(), "promtool is missing; run `make test-cluster` to install it"
    result = subprocess.run([PROMTOOL, *arguments], capture_output=True, text=True, check=False)
    assert result.returncode == 0, result.stdout + result.stderr


def rules_for(alert: str, groups: Sequence[dict[str, Any]]) -> dict[str, Any]:
    """Returns the recording rules and the rules of ``alert``, without the other alerts."""
    return {
        "groups": [
            group | {"rules": [rule for rule in group["rules"] if rule.get("alert", alert) == alert]}
            for group in groups
        ]
    }


def run_alert_case(case: AlertCase, groups: Sequence[dict[str, Any]], tmp_path: Path, where: str = "") -> None:
    """Runs the case with promtool. ``where`` holds label matchers that the alert must satisfy."""
    rules = tmp_path / "rules.yaml"
    rules.write_text(yaml.safe_dump(rules_for(case.alert, groups)))
    # Query the ALERTS series, so that the test does not depend on the alert's other labels and annotations.
    query = f'count(ALERTS{{alertname="{case.alert}",alertstate="firing",{where}}}) > bool 0 or vector(0)'
    expected = [(minute, 0) for minute in case.silent] + [(minute, 1) for minute in case.fires]
    tests = {
        "rule_files": [str(rules)],
        "evaluation_interval": f"{case.computed_every}m",
        "tests": [
            {
                "interval": case.sample_interval,
                "input_series": list(case.given),
                "promql_expr_test": [
                    {"expr": query, "eval_time": f"{minute}m", "exp_samples": [{"labels": "{}", "value": value}]}
                    for minute, value in expected
                ],
            }
        ],
    }
    file = tmp_path / "tests.yaml"
    file.write_text(yaml.safe_dump(tests))
    promtool("test", "rules", str(file))


RUNBOOKS = ROOT / "docs" / "runbooks.md"
