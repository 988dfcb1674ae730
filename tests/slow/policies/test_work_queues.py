"""Tests the pack on the queues example of an earlier release, which uses work_queues()."""

import functools
from pathlib import Path

import pytest

from policies.resources import Stack
from tests.certificates import Authority
from tests.common.releases import RELEASES
from tests.unit.policies.conftest import violations_by_rule
from tests.unit.policies.test_other_stacks import run_example

pytestmark = pytest.mark.older_release

[WORK_QUEUES_RELEASE] = (release for release in RELEASES if str(release) == "fe6e5cd")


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
