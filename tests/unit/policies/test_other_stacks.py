"""Tests the pack on other stacks built from our components: the queues example, and a release's with work_queues()."""

import contextlib
import functools
import runpy
from pathlib import Path

import pytest

from policies.resources import Stack
from tests.certificates import Authority
from tests.common.releases import RELEASES
from tests.unit.conftest import ROOT, record, stack_config
from tests.unit.policies.conftest import as_stack, changed, kubernetes, messages, violations_by_rule

[WORK_QUEUES_RELEASE] = (release for release in RELEASES if str(release) == "fe6e5cd")


def run_example(root: Path, stack: str, **overlay: str) -> Stack:
    config = stack_config(stack, **overlay)
    folder = root / "examples" / "queues" / "stacks"
    with contextlib.chdir(folder):
        return as_stack(record(lambda: runpy.run_path(str(folder), run_name="__main__"), config, stack))


@functools.cache
def shop(stack: str, **overlay: str) -> Stack:
    return run_example(WORK_QUEUES_RELEASE.root, stack, **overlay)


@pytest.mark.parametrize(
    ("stack", "left"),
    # The example uses the cluster's StorageClass. In production, its owner must confirm that it encrypts volumes.
    [("dev", set()), ("prod", {"require-encrypted-volumes"})],
)
def test_queues_example_passes_policies(stack: str, left: set[str]) -> None:
    violations = violations_by_rule(shop(stack), stack)
    assert violations.keys() == left, [report.message for reports in violations.values() for report in reports]


def test_queues_example_supports_tls(tmp_path: Path) -> None:
    pem = Authority.create(tmp_path / "ca").certificate.read_text()
    stack = shop("dev", rabbitmqTlsSecret="rabbitmq-tls", rabbitmqTlsCa=pem)
    assert not violations_by_rule(stack, "dev")
    [worker] = (
        deployment for deployment in stack.resources_of_kind("Deployment") if deployment.object_name == "orders-paid"
    )
    [container] = worker.get("spec.template.spec.containers")
    [file] = (variable["value"] for variable in container["env"] if variable["name"] == "RABBITMQ_CA_FILE")
    assert str(Path(file).parent) in {mount["mountPath"] for mount in container["volumeMounts"]}
    policies = [policy for policy in stack.resources_of_kind("NetworkPolicy") if policy.namespace == "shop"]
    opened = {port["port"] for policy in policies for rule in policy.get("spec.egress") or () for port in rule["ports"]}
    assert opened & {5671, 5672} == {5671}


@pytest.mark.parametrize(
    ("kind", "name", "rule"),
    [
        ("Queue", "dlq-orders-paid", "forbid-message-loss"),
        ("Exchange", "work", "require-valid-topology"),
        ("Permission", "orders-paid", "require-rights-for-work"),
        ("NetworkPolicy", "default-deny", "require-default-deny"),
    ],
)
def test_missing_resource_in_example_is_detected(kind: str, name: str, rule: str) -> None:
    rest = [resource for resource in shop("prod").resources if (resource.kind, resource.object_name) != (kind, name)]
    assert len(rest) < len(shop("prod").resources)
    assert rule in violations_by_rule(Stack(tuple(rest)), "prod")


def test_components_are_recognised_in_any_namespace() -> None:
    operator, cluster = (
        next(resource for resource in shop("prod").resources if resource.object_name == name and resource.kind == kind)
        for kind, name in (("Deployment", "messaging-topology-operator"), ("RabbitmqCluster", "eco2-rabbitmq"))
    )
    renamed = changed(changed(cluster, "metadata.name", "orders"), "metadata.namespace", "messages")
    assert not messages("require-read-only-root", renamed)
    assert not messages("forbid-service-account-tokens", changed(operator, "metadata.namespace", "operators"))
    timers = kubernetes("Deployment", "celery-beat", {"replicas": 2}, namespace="shop")
    assert messages("keep-single-pods", timers)


def test_consumed_queue_may_refer_to_the_broker_by_a_secret() -> None:
    reference = {"connectionSecret": {"name": "admin"}}
    resources = [
        changed(resource, "spec.rabbitmqClusterReference", reference) if resource.kind == "Queue" else resource
        for resource in shop("dev").resources
    ]
    assert not messages("require-queues-of-consumers", *resources)


@pytest.mark.parametrize("source", ["dlq.invoices", "to.invoices"])
def test_missing_binding_in_vhost_example_is_detected(source: str) -> None:
    resources = run_example(ROOT, "dev", image="registry.example/shop:1").resources
    message, *_ = messages("forbid-message-loss", *(item for item in resources if item.get("spec.source") != source))
    assert f"goes to {source}" in message
    assert "Undecided" not in message
