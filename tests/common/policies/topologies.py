"""Builds plain custom resources of the topology operator, and judges them through the pack's analyzer."""

from collections.abc import Iterable
from typing import Any

from pulumi.runtime.proto import analyzer_pb2 as protocol

from policies.pack import Analyzer
from policies.registry import RULES
from policies.resources import Resource
from policies.stack_settings import ALL, LEVEL, load_settings
from tests.common.policies.pack import make_resource

LEVELS = {protocol.MANDATORY: "blocked", protocol.ADVISORY: "advisory"}


def plain(kind: str, title: str, **spec: Any) -> Resource:
    token = f"kubernetes:rabbitmq.com/v1beta1:{kind}"
    reference = {} if kind == "RabbitmqCluster" else {"rabbitmqClusterReference": {"name": "mq", "namespace": "shop"}}
    vhost = {} if kind in ("RabbitmqCluster", "Vhost") else {"vhost": "shop"}
    properties = {"metadata": {"name": title, "namespace": "shop"}, "spec": reference | vhost | spec}
    return make_resource(token, title, properties, urn=f"urn:pulumi:staging::shop::{token}::{title}")


def within(parents: str, resource: Resource) -> Resource:
    urn = resource.urn.replace("::kubernetes", f"::{parents}$kubernetes")
    return make_resource(resource.type, resource.name, resource.properties, urn=urn)


def broker(image: Any, config: Any = "") -> Resource:
    return plain("RabbitmqCluster", "mq", image=image, rabbitmq={"additionalConfig": config})


def queue(name: str, kind: str = "quorum", **arguments: Any) -> Resource:
    return plain("Queue", name, name=name, type=kind, durable=True, arguments=_with_hyphens(arguments))


def exchange(name: str, kind: str, **arguments: Any) -> Resource:
    return plain("Exchange", name, name=name, type=kind, durable=True, arguments=_with_hyphens(arguments))


def binding(source: str, destination: str, key: str = "", to: str = "queue", **arguments: Any) -> Resource:
    ends = {"source": source, "destination": destination, "destinationType": to}
    return plain("Binding", f"{source}-{destination}", routingKey=key, arguments=_with_hyphens(arguments), **ends)


def policy(name: str, pattern: str = "", priority: int = 0, apply_to: str = "queues", **definition: Any) -> Resource:
    scope = {"pattern": pattern or f"^{name}$", "priority": priority, "applyTo": apply_to}
    return plain("Policy", name, name=name, definition=_with_hyphens(definition), **scope)


def _with_hyphens(values: dict[str, Any]) -> dict[str, Any]:
    return {key.replace("_", "-"): value for key, value in values.items()}


def shop(*edits: Resource, without: Iterable[str] = ()) -> tuple[Resource, ...]:
    """Returns a small, sound topology. An edit replaces the resource with its title, or else is added."""
    resources = (
        plain("Vhost", "shop", name="shop"),
        exchange("events", "topic"),
        exchange("dead", "fanout"),
        queue("orders"),
        queue("parked", x_delivery_limit=-1),
        binding("events", "orders", "order.*"),
        binding("dead", "parked"),
        policy("orders", dead_letter_exchange="dead"),
    )
    kept = [resource for resource in resources if resource.name not in without]
    return tuple({resource.title: resource for resource in (*kept, *edits)}.values())


def analyze(resources: Iterable[Resource], settings: dict[str, Any] | None = None, file: str = "library") -> list[str]:
    """Runs the whole pack, and returns each diagnostic as ``LEVEL RULE: MESSAGE``."""
    analyzer = Analyzer(RULES)
    configuration = protocol.ConfigureAnalyzerRequest()
    choices = {**(load_settings(file) if file else {}), **(settings or {})}
    # As in the engine, the level of "all" applies to each rule that has none.
    default = choices.get(ALL, {}).get(LEVEL)
    for name, values in ({rule.name: {} for rule in RULES if default} | choices).items():
        level = values.get(LEVEL, default or "mandatory")
        configuration.policyConfig[name].enforcementLevel = protocol.EnforcementLevel.Value(level.upper())
        configuration.policyConfig[name].properties.update(values)
    analyzer.Configure(configuration, None)
    stack = protocol.AnalyzeStackRequest()
    found = []
    for resource in resources:
        request = protocol.AnalyzeRequest(type=resource.type, name=resource.name, urn=resource.urn)
        request.properties.update(dict(resource.properties))
        found += analyzer.Analyze(request, None).diagnostics
        stack.resources.add(type=resource.type, urn=resource.urn)
    found += analyzer.AnalyzeStack(stack, None).diagnostics
    return [
        f"{LEVELS[item.enforcementLevel]} {item.policyName}: {item.message.removeprefix(item.description).strip()}"
        for item in found
    ]


INVALID = "require-valid-topology"
DUPLICATE = "forbid-duplicate-declarations"
IGNORED = "forbid-ignored-settings"
LOSS = "forbid-message-loss"
LOOP = "forbid-message-loops"
BROKER = plain("RabbitmqCluster", "mq")
