"""Tests the rules for the monitors of brokers, and for monitors across namespaces."""

import pytest

from policies.resources import Resource
from tests.common.policies.brokers import BROKER_SELECTOR, CLUSTER
from tests.common.policies.network import MONITOR, PROMETHEUS, SERVER, SERVER_POLICY, SERVICE
from tests.common.policies.pack import Case, changed, kubernetes, messages

WATCHED = "require-watched-monitors"
MEASURABLE = "require-measurable-pods"
PEER = "spec.ingress.0.from.0"
ELSEWHERE = changed(SERVICE, "metadata.namespace", "other")
BROKER = changed(CLUSTER, "spec.override.statefulSet.spec.template.spec.containers", [{"name": "rabbitmq"}])
BROKER_POLICY = changed(SERVER_POLICY, "spec.podSelector", BROKER_SELECTOR)
RULE_READER = changed(PROMETHEUS, "spec.ruleSelector", {"matchLabels": {"release": "ours"}})


def broker_monitor(*namespaces: str, field: str = "port") -> Resource:
    spec = {
        "selector": {"matchLabels": {"app.kubernetes.io/component": "rabbitmq"}},
        "namespaceSelector": {"matchNames": list(namespaces)},
        "endpoints": [{field: "prometheus"}],
    }
    return kubernetes("ServiceMonitor", "broker", spec)


CASES = [
    *(
        Case(WATCHED, (changed(MONITOR, "spec.namespaceSelector", selector), ELSEWHERE), (MONITOR, ELSEWHERE), "port")
        for selector in ({"any": True}, {"matchNames": ["other"]})
    ),
    Case(WATCHED, (MONITOR, SERVICE), (MONITOR, changed(SERVICE, "metadata.labels", {})), "labels of spec.selector"),
    Case(WATCHED, (broker_monitor(), BROKER), (broker_monitor(),), "port is prometheus"),
    *(
        Case(WATCHED, (broker_monitor("other"),), resources, "a Service with the labels")
        for resources in (
            (broker_monitor("scan"),),
            (broker_monitor("other"), kubernetes("Namespace", "other")),
            (changed(MONITOR, "spec.namespaceSelector.matchNames", ["other"]),),
        )
    ),
    Case(
        WATCHED,
        (changed(MONITOR, "spec.endpoints", [{"targetPort": 9000}]), SERVICE),
        (changed(MONITOR, "spec.endpoints", [{"port": "metrics"}, {"port": "web"}]), SERVICE),
        "endpoints[1].port is web",
    ),
    Case(
        WATCHED,
        (RULE_READER, kubernetes("PrometheusRule", "alerts", labels={"release": "ours"})),
        (RULE_READER, kubernetes("PrometheusRule", "alerts", labels={"release": "theirs"})),
        "metadata.labels",
    ),
    *(
        Case(
            MEASURABLE,
            (BROKER, PROMETHEUS, monitor, changed(BROKER_POLICY, "spec.ingress.0.ports.0.port", 15692)),
            (BROKER, PROMETHEUS, monitor, BROKER_POLICY),
            "15692 of RabbitmqCluster scan/broker, closed",
        )
        for monitor in (broker_monitor(), broker_monitor(field="targetPort"))
    ),
    # The labels of an existing Prometheus are unknown, so its whole namespace must be allowed.
    *(
        Case(
            MEASURABLE,
            (SERVER, SERVICE, MONITOR, changed(SERVER_POLICY, f"{PEER}.podSelector", ...)),
            (SERVER, SERVICE, MONITOR, policy),
            "closed",
        )
        for policy in (SERVER_POLICY, changed(SERVER_POLICY, PEER, {"ipBlock": {"cidr": "192.0.2.0/24"}}))
    ),
]


@pytest.mark.parametrize("case", CASES, ids=str)
def test_monitor_rules_block_only_violations(case: Case) -> None:
    case.check()


def test_one_prometheus_with_access_is_enough() -> None:
    other = changed(PROMETHEUS, "metadata.namespace", "other")
    assert not messages(MEASURABLE, SERVER, SERVICE, MONITOR, SERVER_POLICY, PROMETHEUS, other)
