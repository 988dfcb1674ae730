"""Runs common messaging designs through Vhost.from_definitions and the policy pack, also with one mistake each."""

import json
from collections import defaultdict
from pathlib import Path
from typing import Any

import pytest
from eco2 import RabbitMQ, Vhost

from infra.library.engine.errors import SettingsError
from policies.resources import Resource, Stack
from policies.topology.vhosts import read_topologies
from tests.common.policies.pack import as_stack, changed
from tests.common.policies.topologies import analyze, binding, exchange, policy, queue
from tests.common.recording import record
from tests.common.stacks import PINNED

SECTIONS = {"Queue": "queues", "Exchange": "exchanges", "Binding": "bindings", "Policy": "policies"}
FIELDS = {
    "routingKey": "routing_key",
    "destinationType": "destination_type",
    "applyTo": "apply-to",
    "autoDelete": "auto_delete",
}


def endpoint(name: str, **arguments: Any) -> list[Resource]:
    """Returns a queue behind a fanout exchange of the same name, as MassTransit and NServiceBus declare it."""
    return [exchange(name, "fanout"), queue(name, "classic", **arguments), binding(name, name)]


def binary_delays(levels: int) -> list[Resource]:
    """Returns the delay queues of NServiceBus and Celery. Each bit of the key selects or skips one queue."""
    parts = [exchange("due", "topic"), *endpoint("sales"), binding("due", "sales", "#.sales", to="exchange")]
    for level in range(levels):
        name = f"delay{level}"
        onward = f"delay{level - 1}" if level else "due"
        skipped = "*." * (levels - 1 - level)
        parts += [
            exchange(name, "topic"),
            queue(name, x_message_ttl=1000 * 2**level, x_dead_letter_exchange=onward),
            binding(name, name, f"{skipped}1.#"),
            binding(name, onward, f"{skipped}0.#", to="exchange"),
        ]
    return parts


DESIGNS = {
    "binary delays": binary_delays(28),
    "exchange for each message type": [
        exchange("Shop:Paid", "fanout"),
        binding("Shop:Paid", "billing", to="exchange"),
        *endpoint("billing"),
        *endpoint("billing_error"),
    ],
    "consumer group": [
        exchange("paid", "topic", x_queue_type="quorum"),
        exchange("DLX", "direct"),
        queue("paid.mail", "classic", x_dead_letter_exchange="DLX", x_dead_letter_routing_key="paid.mail"),
        queue("paid.mail.dlq", "classic", x_message_ttl=604_800_000, x_max_length=100, x_queue_mode="lazy"),
        binding("paid", "paid.mail", "#"),
        binding("DLX", "paid.mail.dlq", "paid.mail"),
        policy("mirror", ".*", ha_mode="all"),
    ],
    "delay by header": [
        exchange("later", "headers"),
        exchange("back", "direct"),
        queue("minute", x_message_ttl=60_000, x_dead_letter_exchange="back"),
        queue("mail", x_expires=86_400_000),
        binding("later", "minute", x_match="all", delay="60"),
        binding("amq.direct", "mail", "send"),
        binding("back", "mail", "send"),
    ],
    "partitions": [
        exchange("hash", "x-consistent-hash", hash_header="customer"),
        binding("amq.topic", "hash", "order.#", to="exchange"),
        *(queue(name, x_single_active_consumer=True) for name in "ab"),
        *(binding("hash", name, "1") for name in "ab"),
    ],
    "stream with a fallback": [
        exchange("files", "topic"),
        queue("log", "stream", x_max_age="1M"),
        binding("files", "log", "stored"),
        *endpoint("rest"),
        policy("files", apply_to="exchanges", alternate_exchange="rest"),
    ],
    "transient queue": [changed(queue("aliveness-test", "classic"), "spec.durable", False)],
    "internal dead-letter exchange": [
        changed(exchange("dead", "fanout"), "spec.internal", True),
        queue("jobs", x_dead_letter_exchange="dead"),
        queue("parked", "classic"),
        binding("dead", "parked"),
    ],
}
ADVISORIES = {
    "binary delays": ["reaches a queue only for some keys"],
    "consumer group": ["an exchange ignores the argument x-queue-type", "at its max-length of 100"],
    "delay by header": ["reaches a queue only for some keys", "expires deletes mail", "after 20 redeliveries"],
    "partitions": ["after 20 redeliveries"],
    "transient queue": ["it is not durable"],
}


def adopt(folder: Path, *parts: Resource) -> list[str]:
    """Returns the pack's messages for a file with these parts. A later part replaces one with the same title."""
    document = defaultdict(list)
    for part in {part.title: part for part in parts}.values():
        document[SECTIONS[part.kind]].append({FIELDS.get(key, key): value for key, value in part.get("spec").items()})
    file = folder / "definitions.json"
    file.write_text(json.dumps(document))

    def program() -> None:
        broker = RabbitMQ("mq", cluster=PINNED, plugins=["rabbitmq_consistent_hash_exchange"])
        Vhost.from_definitions("shop", file, broker=broker, vhost="shop")

    return [line for line in analyze(as_stack(record(program)).resources) if "limit-images-by-tag" not in line]


@pytest.mark.parametrize("design", DESIGNS)
def test_sound_design_gets_exactly_its_advisories(tmp_path: Path, design: str) -> None:
    found = adopt(tmp_path, *DESIGNS[design])
    assert [line for line in found if line.startswith("blocked")] == []
    expected = ADVISORIES.get(design, [])
    assert len(found) == len(expected), found
    assert all(says in line for says, line in zip(expected, found, strict=True)), found


@pytest.mark.parametrize(
    ("design", "edit", "says"),
    [
        ("binary delays", queue("delay9", x_message_ttl=1, x_dead_letter_exchange="delay08"), "is not declared"),
        ("consumer group", binding("DLX", "paid.mail.dlq", "paid.mail.dlq"), "matches no binding"),
        ("consumer group", queue("paid.mail.dlq", x_expires=1000), "expires deletes paid.mail.dlq"),
        ("delay by header", binding("later", "minute", x_match="all", x_delay="60"), "ignores x-delay unless"),
        ("partitions", binding("hash", "a"), "needs a weight"),
        ("partitions", exchange("hash", "x-consistent-hash", x_hash_header="a"), "the closest name is hash-header"),
        ("partitions", exchange("hash", "x-consistent-hash", hash_header="a", hash_property="timestamp"), "not both"),
        ("stream with a fallback", queue("log", "stream", x_max_age="30d"), "must be a duration"),
        ("stream with a fallback", queue("rest", x_expires=1000), "expires deletes rest"),
        ("internal dead-letter exchange", queue("jobs", x_dead_letter_exchange="ded"), "is not declared"),
    ],
)
def test_mistake_is_refused_once(tmp_path: Path, design: str, edit: Resource, says: str) -> None:
    with pytest.raises(SettingsError, match="has a routing mistake") as refusal:
        adopt(tmp_path, *DESIGNS[design], edit)
    assert says in str(refusal.value)


def test_delay_levels_do_not_multiply_the_work() -> None:
    [topology] = read_topologies(Stack(tuple(binary_delays(12)))).values()
    assert len(topology.traffic.arrivals) < 100


def test_message_counts_the_exchanges_of_a_wide_route() -> None:
    endpoints = [part for name in "abcd" for part in (*endpoint(name), binding("due", name, f"#.{name}", "exchange"))]
    assert "goes to due and on to 5 other exchanges" in str(analyze([*binary_delays(2), *endpoints]))
