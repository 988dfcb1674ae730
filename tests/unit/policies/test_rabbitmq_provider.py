"""Tests the routing rules on the resources of pulumi-rabbitmq, with the property names of its release 3.5."""

from typing import Any

import pytest
from pulumi.runtime import rpc

from policies.resources import Resource
from tests.common.policies.pack import make_resource
from tests.common.policies.topologies import analyze
from tests.common.recording import SECRET, SPECIAL


def resource(kind: str, name: str, **inputs: Any) -> Resource:
    token = f"rabbitmq:index/{kind[0].lower()}{kind[1:]}:{kind}"
    properties = {"name": name, "vhost": "shop", "__defaults": [], **inputs}
    return make_resource(token, name, properties, urn=f"urn:pulumi:dev::shop::{token}::{name}")


def orders(**settings: Any) -> Resource:
    return resource("Queue", "orders", settings={"durable": True, **settings})


def dead_letters_to(exchange: Any) -> dict[str, list[Resource]]:
    definition = {"dead-letter-exchange": exchange, "message-ttl": "60000", "__defaults": []}
    policy = {"pattern": "^orders$", "priority": 0, "applyTo": "queues", "definition": definition}
    return {
        "arguments": [orders(arguments={"x-dead-letter-exchange": exchange})],
        "JSON": [orders(argumentsJson=f'{{"x-dead-letter-exchange": "{exchange}", "x-message-ttl": 60000}}')],
        "policy": [orders(), resource("Policy", "orders", policy=policy)],
    }


def judge(parts: list[Resource], settings: dict[str, Any] | None = None) -> list[str]:
    common = (
        resource("VHost", "shop"),
        resource("Exchange", "failed", settings={"type": "fanout", "durable": True}),
        resource("Queue", "parked", settings={"durable": True}),
        resource("Binding", "parked", source="failed", destination="parked", destinationType="queue"),
    )
    return analyze([*common, *parts], settings, file="routing")


@pytest.mark.parametrize("place", ["arguments", "JSON", "policy"])
def test_misspelt_exchange_blocks_until_it_is_exempt(place: str) -> None:
    assert judge(dead_letters_to("failed")[place]) == []
    misspelt = dead_letters_to("fialed")[place]
    title = misspelt[-1].title
    [line] = judge(misspelt)
    assert line.startswith(f"blocked forbid-message-loss: {title}: ")
    assert "goes to fialed, which is not declared" in line
    assert judge(misspelt, {"forbid-message-loss": {"exempt": {title: "A client declares it."}}}) == []


@pytest.mark.parametrize("field", ["arguments", "argumentsJson", "durable"])
@pytest.mark.parametrize("value", [rpc.UNKNOWN, {SPECIAL: SECRET, "value": "confidential"}, "[1"])
def test_unreadable_value_is_reported_as_not_checked(field: str, value: Any) -> None:
    [line] = judge([orders(**{field: value})])
    assert line.startswith("advisory")
    assert "were not checked" in line
    assert "confidential" not in line
