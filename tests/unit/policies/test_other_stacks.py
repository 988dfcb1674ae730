"""Tests the pack on another stack built from our components: the example shop, which has two queues of its own."""

import contextlib
import functools
import runpy
from pathlib import Path

import pytest

from policies.resources import Stack
from tests.certificates import Authority
from tests.unit.conftest import ROOT, record, stack_config
from tests.unit.policies.conftest import as_stack, changed, kubernetes, messages, violations_by_rule

PROGRAM = ROOT / "examples" / "queues" / "stacks" / "__main__.py"
"""The program that `eco2 init` creates for such a service."""


@functools.cache
def shop(stack: str, **overlay: str) -> Stack:
    config = stack_config(stack, **overlay)
    with contextlib.chdir(PROGRAM.parent):
        return as_stack(record(lambda: runpy.run_path(str(PROGRAM), run_name="__main__"), config, stack))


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
