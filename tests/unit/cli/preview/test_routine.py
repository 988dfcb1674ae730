"""Tests which changes get the verdict OK. tests/preview/test_verdicts.py gets the steps from the real engine."""

from dataclasses import replace
from typing import Any

import pytest

from eco2._cli.preview.report import Section
from eco2._engine.events import Step
from eco2._engine.markers import SECRET, SPECIAL
from tests.common.cli.routine_changes import CELERY_APP, DEPLOYMENT, QUEUE, below, lenient_broker, reading, same
from tests.common.cli.steps import nest, pod, report_of, step

STATEFUL_SET = "apps/v1:StatefulSet"
JOB = "batch/v1:Job"
CRON_JOB = "batch/v1:CronJob"
BROKER = "rabbitmq.com/v1beta1:RabbitmqCluster"
BUDGET = "policy/v1:PodDisruptionBudget"
SERVICE = "core/v1:Service"
NETWORK = "networking.k8s.io/v1:NetworkPolicy"
POD = "spec.template.spec"


def is_ok(*steps: Step) -> bool:
    return report_of(*steps).text().startswith("OK")


def workload(app: str = "web", image: str = "shop:1", **fields: Any) -> dict[str, Any]:
    spec = {"containers": [{"name": "main", "image": image}], **fields}
    return {"spec": {"template": {"metadata": {"labels": {"app": app}}, "spec": spec}}}


WEB = same(DEPLOYMENT, workload(volumes=[{"configMap": {"name": "web"}}]), "web")
CACHE = same(STATEFUL_SET, workload("cache", volumes=[{"configMap": {"name": "cache"}}]), "cache")
NAMESPACE = same("core/v1:Namespace", {}, "shop")


@pytest.mark.parametrize(
    ("kind", "path", "old", "new", "expected"),
    [
        (DEPLOYMENT, "spec.replicas", 2, 3, True),
        (DEPLOYMENT, "spec.strategy", None, {"rollingUpdate": {"maxSurge": 1}}, True),
        (DEPLOYMENT, f"{POD}.nodeSelector", None, {"arch": "arm64"}, True),
        (DEPLOYMENT, f"{POD}.containers", [], [{"name": "sidecar", "image": "proxy:1"}], True),
        (DEPLOYMENT, "spec.template.metadata.annotations", None, {"prometheus.io/port": "80"}, True),
        (CRON_JOB, "spec.schedule", "0 1 * * *", "0 2 * * *", True),
        (
            CRON_JOB,
            f"spec.jobTemplate.{POD}.containers",
            [{"image": "postgres:17.1"}],
            [{"image": "postgres:17.2"}],
            True,
        ),
        (QUEUE, "metadata.labels", None, {"team": "shop", "app.kubernetes.io/version": "2"}, True),
        ("monitoring.coreos.com/v1:Prometheus", "spec.retention", "15d", "30d", True),
        ("docker-build:index:Image", "contextHash", "a", "b", True),
        (DEPLOYMENT, "spec.paused", None, True, False),
        (DEPLOYMENT, "spec.strategy", None, {"type": "Recreate"}, False),
        (DEPLOYMENT, f"{POD}.tolerations", None, [{"operator": "Exists"}], False),
        (DEPLOYMENT, f"{POD}.containers", [], [{"name": "debug", "securityContext": {"privileged": True}}], False),
        (DEPLOYMENT, f"{POD}.containers", [{"image": "redis:8.2.1"}], [{"image": "redis:8.2.2"}], False),
        (DEPLOYMENT, "spec.template.metadata.annotations", None, {"sidecar.istio.io/inject": "false"}, False),
        ("apps/v1:DeploymentPatch", "spec.replicas", 2, 3, False),
        (CRON_JOB, "spec.suspend", None, True, False),
        (STATEFUL_SET, "spec.replicas", 3, 2, False),
        (STATEFUL_SET, "spec.template.metadata.labels", None, {"team": "shop"}, False),
        (BROKER, "metadata.labels", None, {"rabbitmq.com/pauseReconciliation": "true"}, False),
        (BROKER, "spec.image", "rabbitmq:4.2.8", "rabbitmq:4.2.9", False),
        ("monitoring.coreos.com/v1:Prometheus", "spec.retention", "15d", "1h", False),
        ("monitoring.coreos.com/v1:PrometheusRule", "metadata.labels.release", "a", "b", False),
        ("monitoring.coreos.com/v1:PrometheusRule", "spec.groups", [{"name": "a"}], [{"name": "a", "limit": 1}], False),
        ("monitoring.coreos.com/v1:ServiceMonitor", "spec.selector.matchLabels.app", "a", "b", False),
        (SERVICE, "spec.type", "LoadBalancer", "ClusterIP", False),
        (DEPLOYMENT, f"{POD}.containers", [{"name": "a"}], [{"name": "a", "ports": [{"containerPort": 1}]}], True),
        (DEPLOYMENT, f"{POD}.containers", *([{"ports": [{"containerPort": port}]}] for port in (1, 2)), False),
        (DEPLOYMENT, f"{POD}.containers", [{"name": "a", "ports": [{"containerPort": 1}]}], [], False),
        ("acme.example/v1:Widget", "spec.replicas", 2, 3, False),
        ("aws:eks/nodeGroup:NodeGroup", "labels.domain", "data", "other", False),
    ],
)
def test_update_is_ok_only_if_listed(kind: str, path: str, old: Any, new: Any, expected: bool) -> None:
    assert is_ok(step("update", kind, nest(path, old), nest(path, new))) == expected


def test_unlisted_change_prints_its_fields_and_the_restart() -> None:
    old, new = (nest("spec.rabbitmq.additionalConfig", f"a = 1\ndisk_free_limit = {size}\n") for size in ("1GB", "9GB"))
    assert report_of(step("update", BROKER, old, new)).entries[Section.NOT_ROUTINE] == {
        "update RabbitmqCluster shop/x": [
            "spec.rabbitmq.additionalConfig:",
            "  - disk_free_limit = 1GB",
            "  + disk_free_limit = 9GB",
            "restarts its pods",
        ]
    }


def test_hidden_difference_and_abandoned_resource_are_not_ok() -> None:
    hidden = {"spec": {SPECIAL: SECRET}}
    assert not is_ok(step("update", BROKER, hidden, hidden))
    assert not is_ok(step("delete", QUEUE, {}, old_options={"retainOnDelete": True}))


@pytest.mark.parametrize(("taint", "expected"), [("spot", True), ("domain", False)])
def test_application_may_not_join_the_brokers_on_their_nodes(taint: str, expected: bool) -> None:
    broker = same(BROKER, nest("spec.tolerations", [{"key": "domain"}]), "mq")
    new = workload(tolerations=[{"key": taint}])
    assert is_ok(broker, step("create", DEPLOYMENT, new=new)) == expected
    assert is_ok(broker, step("update", DEPLOYMENT, workload(), new)) == expected
    assert not is_ok(step("update", DEPLOYMENT, workload(), new))


def test_configuration_of_the_gateway_is_not_routine() -> None:
    edit = step("update", "core/v1:ConfigMap", {"data": {"a": "1"}}, {"data": {"a": "2"}}, "web")
    assert not is_ok(WEB, *below("eco2:gateway:Gateway", edit))


def test_operator_is_no_application() -> None:
    release = step("update", DEPLOYMENT, workload(), workload(image="shop:2"))
    assert is_ok(release)
    assert not is_ok(*below("eco2:operators:Operator", release))


@pytest.mark.parametrize(
    ("kind", "inputs", "expected"),
    [
        (DEPLOYMENT, workload(securityContext={"runAsNonRoot": True}), True),
        (SERVICE, {"spec": {"ports": [{"port": 80}]}}, True),
        (QUEUE, {"spec": {"name": "mail"}}, True),
        (DEPLOYMENT, workload(hostNetwork=True), False),
        (DEPLOYMENT, workload(volumes=[{"hostPath": {"path": "/"}}]), False),
        (DEPLOYMENT, workload(image="postgres:17"), False),
        (BROKER, {"spec": {"replicas": 3}}, False),
        ("rabbitmq.com/v1beta1:Shovel", {"spec": {"srcQueue": "orders"}}, False),
        ("admissionregistration.k8s.io/v1:MutatingWebhookConfiguration", {"webhooks": []}, False),
    ],
)
def test_creation_is_ok_only_if_listed(kind: str, inputs: Any, expected: bool) -> None:
    assert is_ok(step("create", kind, new=inputs)) == expected


@pytest.mark.parametrize(("owner", "expected"), [("web", True), ("cache", False), ("unread", False)])
def test_configuration_is_routine_only_if_applications_read_it(owner: str, expected: bool) -> None:
    edit = step("update", "core/v1:ConfigMap", {"data": {"a": "1"}}, {"data": {"a": "2"}}, owner)
    assert is_ok(WEB, CACHE, edit) == expected


@pytest.mark.parametrize(("owner", "expected"), [("web", True), ("cache", False), ("broker", False)])
def test_budget_and_autoscaler_are_routine_only_for_applications(owner: str, expected: bool) -> None:
    old, new = ({"spec": {"selector": {"matchLabels": {"app": owner}}, "maxUnavailable": count}} for count in (1, 2))
    assert is_ok(WEB, CACHE, step("update", BUDGET, old, new)) == expected
    target = {"kind": "Deployment" if expected else "StatefulSet", "name": owner}
    scaler = step("create", "autoscaling/v2:HorizontalPodAutoscaler", new=nest("spec.scaleTargetRef", target))
    assert is_ok(WEB, CACHE, scaler) == expected


WEB_PODS = {"podSelector": {"matchLabels": {"app": "web"}}}
APP_IS_MAILER = {"key": "app", "operator": "In", "values": ["mailer"]}
IN_SHOP = {"namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": "shop"}}}
IN_MAIL = {"namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": "mail"}}}


@pytest.mark.parametrize(
    ("kind", "namespace", "spec", "is_selected"),
    [
        (SERVICE, "shop", {"selector": {"app": "web"}}, True),
        (SERVICE, "shop", {"selector": {"app": "web", "tier": "front"}}, False),
        (SERVICE, "shop", {"type": "ExternalName"}, False),
        (SERVICE, "mail", {"selector": {"app": "web"}}, False),
        (NETWORK, "shop", WEB_PODS, True),
        (NETWORK, "shop", {"podSelector": {"matchExpressions": [{"key": "app", "operator": "Exists"}]}}, True),
        (NETWORK, "shop", {"podSelector": {"matchExpressions": [APP_IS_MAILER]}}, False),
        (NETWORK, "shop", {"podSelector": {}}, False),
        (NETWORK, "shop", {"egress": [{"to": [WEB_PODS]}]}, True),
        (NETWORK, "mail", {"ingress": [{"from": [WEB_PODS]}]}, False),
        (NETWORK, "mail", {"ingress": [{"from": [WEB_PODS | IN_SHOP]}]}, True),
        (NETWORK, "mail", {"ingress": [{"from": [WEB_PODS | IN_MAIL]}]}, False),
        (NETWORK, "mail", {"ingress": [{"from": [WEB_PODS | {"namespaceSelector": {}}]}]}, True),
    ],
)
def test_new_application_needs_a_review_if_an_existing_selector_matches(
    kind: str, namespace: str, spec: dict[str, Any], is_selected: bool
) -> None:
    existing = same(kind, {"metadata": {"namespace": namespace}, "spec": spec}, "web")
    text = report_of(existing, step("create", DEPLOYMENT, new=workload(), name="copy")).text()
    assert text.startswith("Review carefully" if is_selected else "OK")
    assert (f"its pods match a selector of {existing.title}" in text) == is_selected


def test_selected_workload_that_is_not_routine_still_lists_its_fields() -> None:
    new = step("create", STATEFUL_SET, new=workload(), name="copy")
    _, fields = report_of(new).text().split("Changes that are not routine")
    selected = report_of(same(NETWORK, {"spec": WEB_PODS}, "web"), new).text()
    assert "its pods match a selector" in selected
    assert "spec.template" in fields
    assert fields in selected


@pytest.mark.parametrize(("kind", "is_selected"), [(JOB, False), (DEPLOYMENT, True)])
def test_successor_of_a_deleted_job_needs_a_review_only_if_its_kind_differs(kind: str, is_selected: bool) -> None:
    policy = same(NETWORK, {"spec": WEB_PODS}, "web")
    former = step("delete", JOB, old=workload(), name="migrate-v1")
    text = report_of(policy, former, step("create", kind, new=workload(), name="migrate-v2")).text()
    assert ("its pods match a selector" in text) == is_selected


def test_new_application_may_match_its_own_service_or_its_components_policy() -> None:
    new = step("create", DEPLOYMENT, new=workload())
    policy = same(NETWORK, {"spec": WEB_PODS}, "web")
    assert is_ok(step("create", SERVICE, new=nest("spec.selector", {"app": "web"})), new)
    assert is_ok(*below(CELERY_APP, policy, new))
    assert not is_ok(*below(CELERY_APP, policy), new)


@pytest.mark.parametrize(("label", "expected"), [("team", True), ("database-client", False)])
def test_pod_label_is_routine_unless_a_selector_reads_it(label: str, expected: bool) -> None:
    peers = [{"from": [{"podSelector": {"matchLabels": {"database-client": "yes"}}}]}]
    edit = step("update", DEPLOYMENT, {"spec": {}}, nest("spec.template.metadata.labels", {label: "yes"}))
    assert is_ok(same(NETWORK, nest("spec.ingress", peers), "database"), edit) == expected


@pytest.mark.parametrize(
    ("source", "destination", "key", "expected"),
    [
        ("topic", "new", "#", True),
        ("topic", "old", "new", True),
        ("topic", "old", "#", False),
        ("fanout", "old", "new", False),
    ],
)
def test_binding_is_routine_only_with_a_new_queue(source: str, destination: str, key: str, expected: bool) -> None:
    exchange = same("rabbitmq.com/v1beta1:Exchange", {"spec": {"name": "events", "type": source}}, "events")
    spec = {"source": "events", "destination": destination, "routingKey": key}
    queues = same(QUEUE, nest("spec.name", "old"), "old"), step("create", QUEUE, new=nest("spec.name", "new"))
    assert is_ok(exchange, *queues, step("create", "rabbitmq.com/v1beta1:Binding", new={"spec": spec})) == expected


def test_default_deny_is_routine_only_in_a_new_namespace() -> None:
    deny = step("create", NETWORK, new={"spec": {"podSelector": {}, "policyTypes": ["Ingress"]}})
    assert is_ok(step("create", "core/v1:Namespace", new={}, name="shop"), deny)
    assert not is_ok(NAMESPACE, WEB, deny)
    assert not is_ok(deny)


@pytest.mark.parametrize(
    ("parent", "permission", "expected"),
    [
        ("eco2:users:User", reading("mailer", None, ["mail-v2.eu"]), True),
        ("eco2:users:User", reading("mailer", None, ["mail-v2.eu", "orders"]), False),
        (CELERY_APP, reading("mailer", None, ["mail-v2.eu", "orders"]), True),
        ("eco2:users:User", reading("mailer", None, ["payments"]), False),
        ("eco2:users:User", reading("mailer", None, ".*"), False),
        ("eco2:users:User", reading("stranger", None, ["orders"]), False),
        ("eco2:users:User", reading("api", ["payments"], ["payments", "mail-v2.eu"]), True),
        ("eco2:users:User", reading("api", ["payments"], ["payments", "orders"]), False),
        ("eco2:users:User", reading("api", ["payments"], ["mail-v2.eu"]), False),
        (CELERY_APP, reading("api", ["payments"], ["orders"]), True),
        ("acme:index:App", reading("mailer", None, ["mail-v2.eu"]), False),
    ],
)
def test_only_the_usual_permissions_of_a_new_queue_or_worker_are_ok(
    parent: str, permission: Step, expected: bool
) -> None:
    steps = below(
        parent,
        *(same(QUEUE, nest("spec.name", name), name) for name in ("orders", "payments")),
        step("create", QUEUE, new=nest("spec.name", "mail-v2.eu")),
        same(DEPLOYMENT, workload(), "worker"),
        step("create", DEPLOYMENT, new=workload(), name="mailer"),
        replace(reading("worker", ["orders"], ["orders"]), operation="same"),
        permission,
    )
    assert is_ok(lenient_broker(), *steps) == expected


def test_neighbour_with_the_same_rules_does_not_excuse_a_role() -> None:
    kind, rules = "rbac.authorization.k8s.io/v1:Role", {"rules": [{"resources": ["secrets"], "verbs": ["get"]}]}
    assert not is_ok(*below(CELERY_APP, same(kind, rules, "operator"), step("update", kind, {"rules": []}, rules)))


def test_new_exchange_does_not_open_the_queue_of_its_name() -> None:
    name = nest("spec.name", "orders")
    exchange = step("create", "rabbitmq.com/v1beta1:Exchange", new=name)
    assert not is_ok(*below("eco2:users:User", same(QUEUE, name, "orders"), exchange, reading("a", None, ["orders"])))


@pytest.mark.parametrize(("pattern", "expected"), [(r"^mail\.eu$", True), ("^mail", False)])
def test_own_policy_is_routine_only_if_it_names_a_new_queue(pattern: str, expected: bool) -> None:
    queue = step("create", QUEUE, new=nest("spec.name", "mail.eu"))
    assert is_ok(queue, step("create", "rabbitmq.com/v1beta1:Policy", new=nest("spec.pattern", pattern))) == expected


@pytest.mark.parametrize(
    ("reader", "key", "expected"),
    [("create", "AUTH_URL", True), ("same", "COLOR", True), ("same", "AUTH_URL", False), (None, "COLOR", False)],
)
def test_new_configuration_needs_a_known_reader(reader: str | None, key: str, expected: bool) -> None:
    readers = {"same": [WEB], "create": [replace(WEB, operation="create", old={})], None: []}[reader]
    assert is_ok(*readers, step("create", "core/v1:ConfigMap", new={"data": {key: "a"}}, name="web")) == expected


def test_dashboard_is_routine_without_a_reader() -> None:
    label = nest("metadata.labels", {"grafana_dashboard": "1"})
    assert is_ok(step("update", "core/v1:ConfigMap", *(label | {"data": {"a.json": text}} for text in "ab")))


def test_ports_of_a_service_are_not_routine() -> None:
    old, new = ({"spec": {"selector": {"app": "web"}, "ports": [{"targetPort": port}]}} for port in (80, 81))
    assert not is_ok(WEB, step("update", SERVICE, old, new))


@pytest.mark.parametrize(
    ("limit", "expected"),
    [
        ({"maxUnavailable": "10%"}, True),
        ({"minAvailable": 2}, True),
        ({"maxUnavailable": 0}, False),
        ({"maxUnavailable": "0%"}, False),
        ({"minAvailable": 3}, False),
        ({"minAvailable": "90%"}, False),
    ],
)
def test_budget_is_routine_only_if_it_allows_an_eviction(limit: dict[str, Any], expected: bool) -> None:
    web = same(DEPLOYMENT, {"spec": workload()["spec"] | {"replicas": 3}}, "web")
    old, new = ({"spec": nest("selector.matchLabels.app", "web") | it} for it in ({"maxUnavailable": 1}, limit))
    assert is_ok(web, step("update", BUDGET, old, new)) == expected
    assert is_ok(web, step("create", BUDGET, new=new)) == expected


@pytest.mark.parametrize(
    ("old", "new", "expected"),
    [
        ({"env": []}, {"env": [{"name": "AUTH_REQUIRED", "value": "false"}]}, False),
        ({}, {"env": [{"name": "A"}, {"name": "VERIFY_TLS", "value": "0"}]}, False),
        ({"env": [{"name": "A"}, {"name": "VERIFY_TLS", "value": "1"}]}, {}, False),
        ({"args": ["serve"]}, {"args": ["serve", "--insecure"]}, False),
        ({"command": ["sh", "-c", "app --auth on"]}, {"command": ["sh", "-c", "app --auth off"]}, False),
        ({"command": ["app --auth=on --workers=1"]}, {"command": ["app --auth=on --workers=2"]}, True),
        ({}, {"args": ["--upstream=https://shop.example"]}, True),
        ({}, {"env": [{"name": "DB", "valueFrom": {"secretKeyRef": {"name": "auth-db", "key": "url"}}}]}, True),
    ],
)
def test_safeguard_needs_a_review_on_either_side(old: dict[str, Any], new: dict[str, Any], expected: bool) -> None:
    assert is_ok(step("update", DEPLOYMENT, pod(**old), pod(**new))) == expected


@pytest.mark.parametrize(("line", "expected"), [("auth_required = false", False), ("url = https://a.example", True)])
def test_added_line_of_a_configuration_file_may_be_a_safeguard(line: str, expected: bool) -> None:
    old, new = ({"data": {"app.ini": text}} for text in ("a = 1\n", f"a = 1\n{line}\n"))
    assert is_ok(WEB, step("update", "core/v1:ConfigMap", old, new, "web")) == expected
