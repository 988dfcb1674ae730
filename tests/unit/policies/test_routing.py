"""Tests the verdicts on other people's topologies: mistakes block, sound designs pass, and doubts are advisories."""

import re
from itertools import product
from random import Random
from typing import Any

import pytest
from pulumi.runtime import rpc

from eco2._routing.key_index import KeyIndex
from eco2._routing.keys import Keys, format_keys, parse_pattern
from policies.resources import Resource
from policies.topology.vhosts import EXISTING_EXCHANGES
from tests.common.policies.pack import Case, changed, messages
from tests.common.policies.topologies import (
    BROKER,
    DUPLICATE,
    IGNORED,
    INVALID,
    LOOP,
    LOSS,
    analyze,
    binding,
    exchange,
    plain,
    policy,
    queue,
    shop,
    within,
)
from tests.common.recording import SECRET, SPECIAL

TOPOLOGY = "eco2:topology:Topology"
TOPIC = exchange("dead", "topic")
WAIT = policy("parked", message_ttl=5000, dead_letter_exchange="events")


def orders(**definition: Any) -> Resource:
    return policy("orders", **{"dead_letter_exchange": "dead", **definition})


def mistake(rule: str, says: str, *edits: Resource, without: tuple[str, ...] = ()) -> Case:
    return Case(rule, shop(), shop(*edits, without=without), says)


def on_second_broker(resource: Resource) -> Resource:
    spec = {**resource.get("spec"), "rabbitmqClusterReference": {"name": "other"}}
    return plain(resource.kind, f"other-{resource.name}", **spec)


CASES = [
    mistake(INVALID, "message-ttl is '60000'", orders(message_ttl="60000"), policy("parked", message_ttl=1)),
    mistake(INVALID, "no policy key x-message-ttl (the closest name is message-ttl)", orders(x_message_ttl=1)),
    mistake(INVALID, "no policy key ha-mode", changed(BROKER, "spec.image", "rabbitmq:4.2"), orders(ha_mode="all")),
    mistake(INVALID, "needs the plugin rabbitmq_random_exchange", BROKER, exchange("dead", "x-random")),
    mistake(INVALID, "needs the plugin rabbitmq_shovel", BROKER, plain("Shovel", "move", name="move")),
    mistake(
        INVALID, "name is rabbitmq_shovel", changed(BROKER, "spec.rabbitmq.additionalPlugins", ["rabbitmq_shovle"])
    ),
    mistake(INVALID, "from the namespace blog", BROKER, changed(queue("posts"), "metadata.namespace", "blog")),
    mistake(INVALID, "the queue order, which is not declared", binding("events", "order")),
    mistake(INVALID, "destination type to queue", changed(binding("dead", "parked"), "spec.destinationType", ...)),
    mistake(INVALID, "no field spec.routing_key", changed(binding("dead", "parked"), "spec.routing_key", "a")),
    mistake(INVALID, "spec.routingKey is 1", changed(binding("dead", "parked"), "spec.routingKey", 1)),
    mistake(INVALID, "cannot have the argument x-max-priority", queue("orders", x_max_priority=5)),
    mistake(INVALID, "not a regular expression", policy("all", "*", max_length=1)),
    mistake(INVALID, "move it into spec.arguments", changed(queue("orders"), "spec.x-max-length", 5)),
    mistake(INVALID, "move it into spec.definition", changed(orders(), "spec.max-length", 5)),
    mistake(DUPLICATE, "with other settings", changed(policy("parked", max_length=1), "spec.name", "orders")),
    mistake(DUPLICATE, "deletes it with all", plain("Vhost", "a", name="/"), plain("Vhost", "b", name="/")),
    mistake(IGNORED, "ignores the whole policy orders, and drops rejected messages", orders(queue_mode="lazy")),
    mistake(IGNORED, "does not support delivery-limit", queue("orders", "classic"), orders(delivery_limit=5)),
    mistake(IGNORED, "the same priority", policy("all", ".*", max_length=9)),
    mistake(IGNORED, "does not get dead-letter-exchange", policy("all", ".*", 1, max_length=9)),
    mistake(IGNORED, "the type of orders is quorum", orders(apply_to="classic_queues")),
    mistake(IGNORED, "has no effect on queues", orders(alternate_exchange="dead")),
    mistake(IGNORED, "its overflow is not reject-publish", orders(dead_letter_strategy="at-least-once")),
    mistake(IGNORED, "falls back to drop-head", orders(overflow="reject-publish-dlx")),
    mistake(IGNORED, "the closest name is x-message-ttl", queue("orders", message_ttl=5)),
    mistake(IGNORED, "works only with an integer", queue("orders", x_delivery_limit="5")),
    mistake(IGNORED, "name is alternate-exchange", exchange("events", "topic", x_alternate_exchange="dead")),
    mistake(IGNORED, "ignores x-kind unless", exchange("dead", "headers"), binding("dead", "parked", x_kind="a")),
    mistake(IGNORED, "although x-queue-type is quorum", queue("orders", "classic", x_queue_type="quorum")),
    mistake(
        LOSS,
        "expires deletes parked and its",
        policy("parked", expires=60_000),
        queue("latest", x_max_length=5, x_overflow="drop-head"),
        binding("dead", "latest"),
    ),
    mistake(LOSS, "expires deletes parked and", orders(message_ttl=1000), policy("parked", expires=60_000)),
    mistake(LOSS, "expires deletes parked", policy("parked", expires=60_000)),
    mistake(
        LOSS,
        "a message rejected in orders goes to dead with the key order.*, which matches no binding",
        TOPIC,
        binding("dead", "parked", "orders"),
    ),
    mistake(LOSS, "goes to gone, which is not declared", orders(dead_letter_exchange="gone")),
    mistake(LOSS, "not the name of a queue", orders(dead_letter_exchange="", dead_letter_routing_key="park")),
    mistake(LOSS, "expired in parked goes to events with the key later", WAIT, orders(dead_letter_routing_key="later")),
    mistake(LOSS, "events cannot route goes to gone", exchange("events", "topic", alternate_exchange="gone")),
    mistake(LOSS, "goes to dead with the key order.*", without=("dead-parked",)),
    mistake(LOOP, "returns to orders at once", orders(dead_letter_exchange="events")),
    mistake(LOOP, "expires in orders goes to parked and back", WAIT, orders(message_ttl=60_000)),
    mistake(LOOP, "expires in parked returns to parked", orders(pattern=".*", message_ttl=60_000)),
]
SOUND = {
    "no TTL and no delivery limit": shop(),
    "topic dead-letter exchange": shop(TOPIC, binding("dead", "parked", "#")),
    "same vhost on two brokers": shop(*map(on_second_broker, shop())),
    "direct key": shop(exchange("events", "direct"), binding("events", "orders", "created")),
    "policy for a prefix": shop(orders(pattern="^orders"), queue("orders.eu")),
    "dead-letter queue without an archive": shop(
        queue("dlq.Orders", x_delivery_limit=-1), binding("dead", "dlq.Orders")
    ),
    "default queue type": shop(plain("Vhost", "shop", name="shop", defaultQueueType="quorum"), queue("orders", "")),
    "retry queue of the consumer": shop(
        exchange("later", "topic"),
        queue("wait", x_message_ttl=5000, x_dead_letter_exchange="events"),
        binding("later", "wait", "order.*"),
    ),
    "alternate of the dead-letter exchange": shop(
        exchange("dead", "direct", alternate_exchange="amq.fanout"), binding("amq.fanout", "parked")
    ),
    "bound exchanges": shop(
        binding("dead", "amq.topic", to="exchange"), binding("amq.topic", "parked", "*.*"), without=["dead-parked"]
    ),
    "override for dead letters": shop(orders(pattern=".*"), policy("parked", priority=1, message_ttl=86_400_000)),
    "stream beside a wide policy": shop(orders(pattern="^orders"), queue("orders.log", "stream", x_max_age="7D")),
    "retained vhost": shop(*(plain("Vhost", name, name="/", deletionPolicy="retain") for name in "ab")),
    "retry without a delivery limit": shop(WAIT, orders(delivery_limit=-1)),
    "key of a fanout exchange": shop(binding("dead", "parked", "failed")),
    "unknown number": shop(orders(message_ttl=rpc.UNKNOWN)),
}
UNDECIDED = {
    "beyond the delivery-limit of 20 in orders goes to parked and back": shop(WAIT),
    "publishers use only keys that do match": shop(TOPIC, binding("dead", "parked", "order.paid")),
    "another stack or a client declares it": shop(without=["shop", "events"]),
    "so removing one of them deletes it": shop(changed(exchange("copy", "fanout"), "spec.name", "dead")),
    "its headers or a plugin decide": shop(exchange("dead", "headers"), binding("dead", "parked", kind="order")),
    "the broker has that plugin": shop(exchange("events", "x-delayed-message", x_delayed_type="topic")),
    "no consumer rejects messages there": shop(orders(pattern=".*")),
    "drops messages at its message-ttl": shop(queue("mail", x_message_ttl=1000, x_delivery_limit=-1)),
    "a classic queue is lost": shop(queue("orders", "classic", x_max_priority=5)),
    "no field spec.internal": shop(changed(exchange("dead", "fanout"), "spec.internal", True)),
    "expires deletes tap": shop(queue("tap", x_delivery_limit=-1, x_expires=60_000), binding("dead", "tap")),
    "a value is unknown": shop(orders(dead_letter_exchange=rpc.UNKNOWN)),
    "unsupported syntax": shop(orders(pattern=r"^\Qorders\E$")),
}


@pytest.mark.parametrize("case", CASES, ids=str)
def test_mistake_blocks(case: Case) -> None:
    found = analyze(case.bad, {"enforce-queue-style": {"vhosts": ["*"]}})
    assert any(line.startswith(f"blocked {case.rule}") and case.says in line for line in found), found
    assert "itself failed" not in str(found)


@pytest.mark.parametrize("parents", ["kubernetes:yaml/v2:ConfigFile", TOPOLOGY, f"eco2:rabbitmq:Vhost${TOPOLOGY}"])
def test_mistake_in_a_file_or_component_blocks(parents: str) -> None:
    resources = [within(parents, resource) for resource in shop(orders(queue_mode="lazy"))]
    [line] = analyze(resources)
    assert line.startswith(f"blocked {IGNORED}")


@pytest.mark.parametrize("parents", ["my:own:Component", TOPOLOGY, f"eco2:rabbitmq:Vhost${TOPOLOGY}"])
@pytest.mark.parametrize("design", SOUND)
def test_sound_design_gets_no_message(design: str, parents: str) -> None:
    assert analyze(within(parents, resource) for resource in SOUND[design]) == []


@pytest.mark.parametrize("says", UNDECIDED)
def test_doubt_is_one_advisory(says: str) -> None:
    [line] = analyze(UNDECIDED[says])
    assert line.startswith("advisory")
    assert says in line


@pytest.mark.parametrize(
    "edits",
    [
        (WAIT, orders(expires=86_400_000)),
        (exchange("events", "x-delayed-message", x_delayed_type="topic"), orders(dead_letter_exchange="events")),
    ],
    ids=["work queue that expires", "delayed exchange"],
)
def test_retry_design_gets_only_advisories(edits: tuple[Resource, ...]) -> None:
    assert {line.split()[0] for line in analyze(shop(*edits))} == {"advisory"}


@pytest.mark.parametrize(
    ("config", "level"),
    [
        ("", "blocked"),
        ("load_definitions = /etc/definitions.json", "advisory"),
        ("management.load_definitions = /etc/definitions.json", "advisory"),
        ("definitions.local.path = /etc/definitions", "advisory"),
    ],
)
def test_missing_exchange_may_come_from_the_brokers_definitions(config: str, level: str) -> None:
    [line] = analyze(
        shop(changed(BROKER, "spec.rabbitmq.additionalConfig", config), without=["events"]), file="routing"
    )
    assert line.startswith(f"{level} {INVALID}")


@pytest.mark.parametrize(("name", "level"), [("clicks-0", "advisory"), ("views-0", "blocked")])
def test_missing_queue_may_belong_to_a_super_stream(name: str, level: str) -> None:
    resources = shop(plain("SuperStream", "clicks", name="clicks"), binding("events", name, "click.*"))
    [line] = analyze(resources, file="routing")
    assert line.startswith(f"{level} {INVALID}")


def test_style_applies_to_celery_apps_and_listed_vhosts() -> None:
    expected = "blocked require-work-queue-limits"
    assert expected in str(analyze(within(f"eco2:celery:CeleryApp${TOPOLOGY}", resource) for resource in shop()))
    assert expected in str(analyze(shop(), {"enforce-queue-style": {"vhosts": ["sh*"]}}))
    assert not analyze(shop(), {"enforce-queue-style": {"vhosts": ["blog"]}})


def test_vhost_components_may_share_a_vhost_and_bind_existing_exchanges() -> None:
    marked = changed(binding("events", "orders", "order.*"), "metadata.annotations", {EXISTING_EXCHANGES: "events"})
    resources = shop(plain("Vhost", "b", name="shop"), marked, without=["events"])
    parts = [within("eco2:rabbitmq:Vhost", part) for part in resources]
    assert not messages(DUPLICATE, BROKER, *parts)
    assert not messages(INVALID, BROKER, *parts)


def test_exemption_accepts_a_loss() -> None:
    assert not analyze(shop(policy("parked", expires=1)), {LOSS: {"exempt": {"Policy shop/parked": "Test data."}}})


def test_exemption_under_all_disabled_hides_neither_its_rule_nor_its_cause() -> None:
    resources = shop(*(queue(name, x_dead_letter_exchange="gone") for name in "abc"))
    exemption = {LOSS: {"exempt": {"Queue shop/a": "Test data."}}}
    [line] = analyze(resources, exemption, file="routing")
    assert line.startswith(f"blocked {LOSS}: Queue shop/b: ")
    assert "The same applies to c. " in line


def test_same_mistake_in_two_vhosts_is_reported_twice() -> None:
    resources = shop(queue("mail", x_dead_letter_exchange="gone"))
    assert len(analyze([*resources, *map(on_second_broker, resources)])) == 2


def test_vhost_component_must_list_the_exchanges_of_others() -> None:
    unlisted = within("eco2:rabbitmq:Vhost", queue("mail", x_dead_letter_exchange="theirs"))
    [line] = analyze([unlisted])
    assert line.startswith(f"blocked {LOSS}")
    assert "goes to theirs, which is not declared" in line
    assert not analyze([changed(unlisted, "metadata.annotations", {EXISTING_EXCHANGES: "theirs"})])


def test_omitted_durable_gets_no_advice_to_delete_the_queue() -> None:
    blocked, advisory = analyze(shop(changed(queue("orders"), "spec.durable", ...)))
    assert "Set it to true" in blocked
    assert "delete the queue" not in blocked
    assert "this is fine if the topology operator's webhook" in advisory


@pytest.mark.parametrize(
    ("pattern", "passes"),
    [(r"^orders\..*", True), (r"^(a|amq\.gen-.+)$", True), (".*", False), ("^(a|.*)$", False), ("^.*s", False)],
)
def test_permission_for_a_prefix_passes_only_outside_the_style(pattern: str, passes: bool) -> None:
    permission = plain("Permission", "app", user="app", permissions={"read": pattern})
    assert (analyze([permission]) == []) == passes
    assert "forbid-wildcard-permissions" in str(analyze([permission], {"enforce-queue-style": {"vhosts": ["shop"]}}))


def test_secret_value_is_not_repeated() -> None:
    [line] = analyze(shop(orders(dead_letter_exchange={SPECIAL: SECRET, "value": "confidential"})))
    assert "confidential" not in line


@pytest.mark.parametrize("name", ["require-broker-memory", "forbid-latest-images", "limit-image-registries"])
def test_broker_may_rely_on_the_operators_defaults(name: str) -> None:
    assert not messages(name, BROKER)


def test_first_violation_names_the_missing_policy_file() -> None:
    first, *others = analyze(shop(), file="")
    assert "policies/staging.json is missing" in first
    assert "staging.json" not in str([others, analyze(shop(), file="prod")])


def test_file_with_only_levels_does_not_count_as_missing() -> None:
    [line] = analyze(shop(orders(queue_mode="lazy")), file="routing")
    assert "is missing" not in line


def test_index_finds_exactly_the_keys_that_two_patterns_share() -> None:
    random = Random(1)
    keys = ["".join(key) for length in range(6) for key in product("ab", repeat=length)]

    def expand(pattern: Keys) -> set[str]:
        expression = format_keys(pattern).translate(str.maketrans({".": "", "*": ".", "#": ".*"}))
        return set(filter(re.compile(expression).fullmatch, keys))

    for _ in range(300):
        wanted, *patterns = (parse_pattern(".".join(random.choices("ab*#", k=random.randrange(5)))) for _ in range(6))
        found = KeyIndex((pattern, pattern) for pattern in patterns).find(wanted)
        expected = {(pattern, key) for pattern in patterns for key in expand(pattern) & expand(wanted)}
        assert {(pattern, key) for pattern, shared in found for key in expand(shared)} == expected, wanted
