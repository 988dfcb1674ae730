"""Tests `eco2 check` on the metadata of the operator's objects."""

import pytest
import yaml


def manifest(name: object, kind: str = "Queue", namespace: str = "shop", **spec) -> dict:
    return {
        "apiVersion": "rabbitmq.com/v1beta1",
        "kind": kind,
        "metadata": {"name": name, "namespace": namespace},
        "spec": {"rabbitmqClusterReference": {"name": "broker"}, **spec},
    }


def queue(object_name: object, queue_name: str = "orders", namespace: str = "shop", **spec) -> dict:
    document = manifest(object_name, namespace=namespace, durable=True, **spec)
    document["spec"]["name"] = queue_name
    return document


def binding(name: str, key: str, kind: str = "queue") -> dict:
    return manifest(name, "Binding", source="amq.topic", destination="orders", destinationType=kind, routingKey=key)


@pytest.mark.parametrize(
    ("documents", "expected"),
    [
        ([queue("a"), queue("a", "refunds")], ["mistake duplicate:a"]),
        ([queue("a"), queue("a", type="classic")], ["mistake duplicate:a"]),
        ([queue("a"), binding("b", "paid"), binding("b", "sent")], ["mistake duplicate:b"]),
        ([queue("a"), queue("a")], ["advisory duplicate:a"]),
        ([queue("a"), queue("a", namespace="other"), binding("a", "paid")], []),
    ],
)
def test_two_objects_cannot_share_a_name(check, documents: list[dict], expected: list[str]) -> None:
    assert check(yaml.safe_dump_all(documents)).findings == expected


@pytest.mark.parametrize("name", ["new_orders", "Orders", "orders-", "a..b", "a" * 254, 5, None], ids=range(7))
def test_name_that_kubernetes_refuses_is_a_mistake(check, name: object) -> None:
    assert check(yaml.safe_dump(queue(name))).findings == [f"mistake invalid-resource:{name or 'unnamed'}"]


def test_namespace_cannot_contain_a_dot(check) -> None:
    assert check(yaml.safe_dump(queue("a", namespace="shop.eu"))).findings == ["mistake invalid-resource:a"]


@pytest.mark.parametrize("name", ["orders.eu-1", "${STAGE}-orders"])
def test_valid_name_or_placeholder_is_accepted(check, name: str) -> None:
    assert check(yaml.safe_dump(queue(name))).findings == []


def test_invalid_resource_is_accepted_by_its_own_name(check) -> None:
    text = yaml.safe_dump_all([queue("a"), binding("first", "paid", "Queue"), binding("second", "sent", "Queue")])
    assert "mistake invalid-resource:second" in check(text, "--accept=invalid-resource:first").findings
