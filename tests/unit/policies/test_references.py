"""Tests the rules for references between objects, starting from a server with all its related objects."""

from typing import Any

import pytest

from policies.resources import UNKNOWN, Resource
from policies.rules.clients import CONSUMES
from tests.common.policies.pack import Case, changed, kubernetes, make_resource, messages
from tests.common.policies.queues import DEAD_WORK, queue

LABELS = {"app": "server"}
CONTAINER = "spec.template.spec.containers.0"


def server(name: str = "server", **container: Any) -> Resource:
    containers = [{"name": "server", "ports": [{"name": "http", "containerPort": 8000}], **container}]
    template = {"metadata": {"labels": LABELS}, "spec": {"containers": containers}}
    return kubernetes("Deployment", name, {"template": template}, annotations={CONSUMES: "work,more"})


def env_reference(reference: str, name: str, key: str) -> dict[str, Any]:
    return {"env": [{"name": "KEY", "valueFrom": {reference: {"name": name, "key": key}}}]}


def with_volume(**source: Any) -> Resource:
    return changed(SERVER, "spec.template.spec.volumes", [{"name": "it", **source}])


def sharing(name: str, value: Any) -> Resource:
    return server(name, env=[{"name": "REDIS_HOST", "value": value}])


def scaler(kind: str = "HorizontalPodAutoscaler", name: str = "server", **spec: Any) -> Resource:
    return kubernetes(kind, name, {"scaleTargetRef": {"name": "server"}, **spec})


def keda_scaler(pattern: str) -> Resource:
    return scaler("ScaledObject", triggers=[{"type": "rabbitmq", "metadata": {"queueName": pattern}}])


def alert(expr: str) -> Resource:
    return kubernetes("PrometheusRule", "alerts", {"groups": [{"name": "all", "rules": [{"expr": expr}]}]})


SERVER = server()
SERVICE = kubernetes("Service", "server", {"selector": LABELS, "ports": [{"port": 80, "targetPort": "http"}]})
PROBED = server(livenessProbe={"httpGet": {"path": "/livez", "port": "http"}}, readinessProbe={"exec": {}})
SECRET = kubernetes("Secret", "it", data={"key": "eA=="})
CONFIG = kubernetes("ConfigMap", "it", data={"key": "x"})
WITH_SECRET = server(**env_reference("secretKeyRef", "it", "key"))
LOGGED_IN = server(**env_reference("secretKeyRef", "server-user-credentials", "password"))
QUEUES = (queue("work"), queue("more"), queue(DEAD_WORK))

CASES = [
    Case("require-pods-of-services", (SERVER, SERVICE), (SERVICE,), "that of no pods"),
    Case(
        "require-pods-of-services",
        (SERVER, SERVICE),
        (SERVER, server("other"), SERVICE),
        "that of Deployment scan/server and Deployment scan/other",
    ),
    Case(
        "require-pods-of-services",
        (SERVER, SERVICE),
        (SERVER, changed(SERVICE, "spec.ports.0.targetPort", "https")),
        "spec.ports[0].targetPort is https, wanted a port of Deployment scan/server",
    ),
    Case(
        "require-ports-of-probes",
        (PROBED, changed(PROBED, f"{CONTAINER}.livenessProbe.httpGet.port", 8000)),
        (changed(PROBED, f"{CONTAINER}.livenessProbe.httpGet.port", "health"),),
        "livenessProbe.httpGet.port is health, wanted a port of the container server",
    ),
    Case("require-secrets-of-pods", (WITH_SECRET, SECRET), (WITH_SECRET,), "a Secret of the namespace scan"),
    Case(
        "require-secrets-of-pods",
        (WITH_SECRET, SECRET),
        (WITH_SECRET, changed(SECRET, "data", {"other": ""})),
        "secretKeyRef.key is key, wanted a key of the Secret it, which has other",
    ),
    Case(
        "require-secrets-of-pods",
        (server(**env_reference("configMapKeyRef", "it", "key")), CONFIG),
        (server(**env_reference("configMapKeyRef", "it", "key")), SECRET),
        "a ConfigMap of the namespace scan",
    ),
    Case("require-secrets-of-pods", (LOGGED_IN, kubernetes("User", "server", {})), (LOGGED_IN,), "of the namespace"),
    *(
        Case("require-secrets-of-pods", (with_volume(**source), referenced), (with_volume(**source),), f"{says} is it")
        for source, referenced, says in (
            ({"secret": {"secretName": "it"}}, SECRET, "volumes[0].secret.secretName"),
            ({"secret": {"secretName": "it"}}, kubernetes("Certificate", "c", {"secretName": "it"}), "secretName"),
            ({"configMap": {"name": "it"}}, CONFIG, "volumes[0].configMap.name"),
        )
    ),
    Case("require-targets-of-autoscalers", (scaler(), SERVER), (scaler(),), "scaleTargetRef.name is server"),
    Case(
        "require-targets-of-autoscalers",
        (scaler(), SERVER),
        (scaler(), SERVER, scaler(name="other")),
        "a target other than that of HorizontalPodAutoscaler scan/server",
    ),
    *(
        Case(
            "require-targets-of-autoscalers",
            (keda_scaler("^(work|more)$"), SERVER, *QUEUES),
            (keda_scaler(pattern), SERVER, *QUEUES),
            "a pattern for what Deployment scan/server consumes: more, work",
        )
        for pattern in ("^(works|more)$", "work|more")
    ),
    Case(
        "require-queues-of-alerts",
        (alert(r'sum(messages{queue=~"work|dlq\\.work"}) + sum(messages{queue="more"})'), *QUEUES),
        (alert(r'messages{queue=~"work|dlq\\.works"} > 0'), *QUEUES),
        r"spec.groups[0].rules[0].expr is about dlq\.works",
    ),
    Case(
        "keep-settings-alike",
        (sharing("one", "redis"), sharing("two", "redis"), sharing("three", UNKNOWN)),
        (sharing("one", "redis"), sharing("two", "other")),
        "is another REDIS_HOST, wanted that of Deployment scan/one",
    ),
]


@pytest.mark.parametrize("case", CASES, ids=str)
def test_reference_rules_block_only_violations(case: Case) -> None:
    case.check()


def test_external_or_unknown_secret_is_not_missing() -> None:
    assert not messages("require-secrets-of-pods", WITH_SECRET, given=["scan/i*"])
    assert not messages("require-secrets-of-pods", WITH_SECRET, changed(SECRET, "data", UNKNOWN))


def test_service_without_selector_needs_no_pods() -> None:
    assert not messages("require-pods-of-services", make_resource("kubernetes:core/v1:Service", "s", {"spec": {}}))
