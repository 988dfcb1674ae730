"""Tests the pack on the queues example, and on our components under other names."""

import contextlib
import functools
import runpy
from pathlib import Path

import pytest

from policies.resources import Stack
from tests.common.policies.pack import as_stack, changed, kubernetes, messages, recorded_stack, violations_by_rule
from tests.common.recording import record
from tests.common.stacks import ROOT, stack_config


def run_example(root: Path, stack: str, **overlay: str) -> Stack:
    config = stack_config(stack, **overlay)
    folder = root / "examples" / "queues" / "stacks"
    with contextlib.chdir(folder):
        return as_stack(record(lambda: runpy.run_path(str(folder), run_name="__main__"), config, stack))


@functools.cache
def shop() -> Stack:
    return run_example(ROOT, "dev", image="registry.example/shop:1")


def test_queues_example_passes_policies() -> None:
    assert not violations_by_rule(shop(), "dev")


def test_components_are_recognised_in_any_namespace() -> None:
    operator, cluster = (
        next(resource for resource in recorded_stack("prod").resources_of_kind(kind) if resource.object_name == name)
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
        for resource in recorded_stack("dev").resources
    ]
    assert not messages("require-queues-of-consumers", *resources)


@pytest.mark.parametrize("source", ["dlq.invoices", "to.invoices"])
def test_missing_binding_in_vhost_example_is_detected(source: str) -> None:
    resources = shop().resources
    message, *_ = messages("forbid-message-loss", *(item for item in resources if item.get("spec.source") != source))
    assert f"goes to {source}" in message
    assert "Undecided" not in message
