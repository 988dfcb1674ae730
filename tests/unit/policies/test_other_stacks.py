"""Tests the pack on another stack built from our components: the example shop, which has two queues of its own."""

import contextlib
import functools
import runpy
from pathlib import Path

import pytest

from policies.resources import Stack
from tests.certificates import Authority
from tests.unit.conftest import ROOT, record, stack_config
from tests.unit.policies.conftest import as_stack, changed, kubernetes, messages, stopped_by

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
def test_a_stack_with_queues_of_its_own_passes(stack: str, left: set[str]) -> None:
    against = stopped_by(shop(stack), stack)
    assert against.keys() == left, [report.message for reports in against.values() for report in reports]


def test_with_tls_its_workers_reach_the_broker_and_have_its_certificate(tmp_path: Path) -> None:
    pem = Authority.create(tmp_path / "ca").certificate.read_text()
    stack = shop("dev", rabbitmqTlsSecret="rabbitmq-tls", rabbitmqTlsCa=pem)
    assert not stopped_by(stack, "dev")
    [worker] = (one for one in stack.of("Deployment") if one.object_name == "orders-paid")
    [container] = worker.get("spec.template.spec.containers")
    [file] = (variable["value"] for variable in container["env"] if variable["name"] == "RABBITMQ_CA_FILE")
    assert str(Path(file).parent) in {mount["mountPath"] for mount in container["volumeMounts"]}
    policies = [one for one in stack.of("NetworkPolicy") if one.namespace == "shop"]
    opened = {port["port"] for one in policies for rule in one.get("spec.egress") or () for port in rule["ports"]}
    assert opened & {5671, 5672} == {5671}


@pytest.mark.parametrize(
    ("kind", "name", "rule"),
    [
        ("Queue", "dlq-orders-paid", "require-dead-letter-queues"),
        ("Binding", "work--orders-paid", "require-bound-queues"),
        ("Deployment", "orders-refunded", "require-consumers"),
        ("Permission", "orders-paid", "require-rights-for-work"),
        ("NetworkPolicy", "default-deny", "require-default-deny"),
    ],
)
def test_what_is_missing_there_is_found_as_well(kind: str, name: str, rule: str) -> None:
    rest = [one for one in shop("prod").resources if (one.kind, one.object_name) != (kind, name)]
    assert len(rest) < len(shop("prod").resources)
    assert rule in stopped_by(Stack(tuple(rest)), "prod")


def test_our_components_are_known_in_every_namespace() -> None:
    operator, cluster = (
        next(one for one in shop("prod").resources if one.object_name == name and one.kind == kind)
        for kind, name in (("Deployment", "messaging-topology-operator"), ("RabbitmqCluster", "eco2-rabbitmq"))
    )
    renamed = changed(changed(cluster, "metadata.name", "orders"), "metadata.namespace", "messages")
    assert not messages("require-read-only-root", renamed)
    assert not messages("forbid-service-account-tokens", changed(operator, "metadata.namespace", "operators"))
    timers = kubernetes("Deployment", "celery-beat", {"replicas": 2}, namespace="shop")
    assert messages("keep-single-pods", timers)
