"""Tests the findings about full queues, delay queues, and exchanges that drop or multiply messages."""

from typing import Any

import pytest

from eco2._routing.findings import group_problems, list_problems
from eco2._routing.objects import Binding, Declared, Exchange, Policy
from eco2._routing.vhost import VhostModel
from tests.common.policies import topologies
from tests.common.policies.findings import EVENTS, check, delay, queue

DAY = 86_400_000
REFUSING: dict[str, Any] = {"max_length": 2, "overflow": "reject-publish"}
QUORUM: dict[str, Any] = {"queue_type": "quorum", "delivery_limit": -1}
AT_LEAST_ONCE: dict[str, Any] = {**QUORUM, "overflow": "reject-publish", "dead_letter_strategy": "at-least-once"}
REFUSED = "advisory refused-dead-letter"


def sender(name: str, target: str, **settings: Any) -> list[Declared]:
    return queue(name, dead_letter_exchange="", dead_letter_routing_key=target, **settings)


def list_causes(*objects: Declared) -> list[str]:
    return [line.partition(":")[0] for line in check(*objects)]


def own_dead_letter_queues(kind: str, key: str, sent: str | None) -> list[Declared]:
    """Returns two queues with one dead-letter queue each. ``{}`` in a key stands for the queue's name."""
    parts: list[Declared] = [Exchange(name="dlx", type=kind)]
    for name in ("mail", "bills"):
        settings = {} if sent is None else {"dead_letter_routing_key": sent.format(name)}
        parts += queue(name, dead_letter_exchange="dlx", **settings) + queue(f"{name}.dlq", "dlx", key.format(name))
    return parts


DESIGNS: dict[str, tuple[list[Declared], list[str]]] = {
    "full classic queue": ([*sender("jobs", "dlq"), *queue("dlq", **REFUSING)], [REFUSED]),
    "limit on bytes": (
        [*sender("jobs", "dlq", **QUORUM), *queue("dlq", max_length_bytes=9, overflow="reject-publish-dlx")],
        [REFUSED],
    ),
    "full quorum queue": ([*sender("jobs", "dlq"), *queue("dlq", **REFUSING, **QUORUM)], []),
    "sender that waits": ([*sender("jobs", "dlq", **AT_LEAST_ONCE), *queue("dlq", **REFUSING)], []),
    "only publishers are refused": (queue("jobs", **REFUSING), []),
    "retry to a full queue": ([*sender("jobs", "wait", **REFUSING), *delay("wait", "", "jobs")], [REFUSED]),
    "shared retry queue": (
        [*queue("jobs", **REFUSING), *queue("wait", "amq.fanout", message_ttl=5, dead_letter_exchange="")],
        [REFUSED],
    ),
    "full queue behind headers": (
        [
            Exchange(name="sort", type="headers", arguments={"alternate-exchange": "amq.fanout"}),
            Binding(source="sort", destination="dlq", arguments={"kind": "job"}),
            *queue("jobs", dead_letter_exchange="sort"),
            *queue("dlq", **REFUSING),
            *queue("rest", "amq.fanout"),
        ],
        [REFUSED],
    ),
    "overflow into a retry": (
        [*sender("jobs", "wait", max_length=2, overflow="reject-publish-dlx"), *delay("wait", "", "jobs")],
        ["advisory limit-cycle"],
    ),
    "cycle through two limits": (
        [*sender("a", "b", max_length=2), *sender("b", "wait", max_length=2), *delay("wait", "", "a")],
        ["advisory limit-cycle"],
    ),
    "unbound fanout with a queue of its name": (
        [Exchange(name="orders", type="fanout"), *queue("orderQueue", "amq.direct", "a")],
        ["advisory no-route"],
    ),
    "unbound fanout and unbound queue": (
        [Exchange(name="orders", type="fanout"), *queue("mail")],
        ["advisory no-route"],
    ),
    "exchange that misses the queue of its name": (
        [Exchange(name="orders", type="topic"), *queue("orders"), *queue("audit", "orders", "#")],
        ["advisory no-route"],
    ),
    "dead letters with keys to headers": (
        own_dead_letter_queues("headers", "{}", "{}"),
        ["certain copied-dead-letter"],
    ),
    "fanout for temporary subscribers": ([Exchange(name="cache", type="fanout"), *queue("mail", "amq.topic", "a")], []),
    "fanout with different keys": (
        [*queue("mail", "amq.fanout", "paid"), *queue("bills", "amq.fanout", "sent")],
        ["advisory ignored-condition"],
    ),
    "fanout with names as keys": ([*queue("mail", "amq.fanout", "mail"), *queue("bills", "amq.fanout", "bills")], []),
    "dead letters with keys to a fanout": (
        own_dead_letter_queues("fanout", "{}", "{}"),
        ["certain copied-dead-letter"],
    ),
    "dead letters without keys": (own_dead_letter_queues("fanout", "", None), ["advisory copied-dead-letter"]),
    "dead letters to catch-all bindings": (own_dead_letter_queues("topic", "#", "{}"), ["advisory copied-dead-letter"]),
    "dead letters with one key": (own_dead_letter_queues("direct", "a", "a"), ["advisory copied-dead-letter"]),
    "dead letters with their own keys": (own_dead_letter_queues("direct", "{}", "{}"), []),
    "only policies": ([Policy(name="a", pattern="^a", definition={"dead-letter-exchange": "dlx"})], []),
    "retention after a TTL": ([*sender("jobs", "failed", message_ttl=5), *queue("failed", message_ttl=DAY)], []),
    "dead-letter queue that expires": ([*sender("jobs", "b"), *queue("b", expires=DAY)], ["certain temporary-queue"]),
}
FEEDERS = {
    "delay queue": delay("in-a-minute"),
    "delay by expiration": queue("delayed", dead_letter_exchange="events", dead_letter_routing_key="paid"),
    "rejections as events": queue("jobs", "events", "job", dead_letter_exchange="events", dead_letter_routing_key="x"),
}
SUBSCRIBERS = {
    "TTL": queue("mail", "events", "#", message_ttl=DAY),
    "expires": queue("mail", "events", "#", expires=DAY),
    "partial route": [
        *queue("mail", "events", "#", dead_letter_exchange="amq.direct"),
        *(part for key in ("paid", "x") for part in queue(f"dlq.{key}", "amq.direct", key)),
    ],
    "overridden policy": [
        *queue("mail", "events", "#"),
        *queue("other"),
        *queue("dlq", "amq.fanout"),
        Policy(name="all", pattern="mail|other", definition={"dead-letter-exchange": "amq.fanout"}),
        Policy(name="lazy", pattern="mail", priority=1, definition={"queue-mode": "lazy"}),
    ],
}


@pytest.mark.parametrize("case", DESIGNS)
def test_design_gets_its_findings(case: str) -> None:
    objects, expected = DESIGNS[case]
    assert list_causes(*objects) == expected


@pytest.mark.parametrize("feeder", FEEDERS)
@pytest.mark.parametrize("subscriber", SUBSCRIBERS)
def test_dead_letters_to_an_ordinary_exchange_change_no_finding_of_its_subscribers(
    feeder: str, subscriber: str
) -> None:
    alone = check(EVENTS, *SUBSCRIBERS[subscriber])
    assert len(alone) == 1
    assert check(EVENTS, *SUBSCRIBERS[subscriber], *FEEDERS[feeder]) == alone


@pytest.mark.parametrize(("settings", "can_refuse"), [({}, False), (QUORUM, True)])
def test_reject_publish_is_advised_only_where_it_keeps_dead_letters(settings: dict, can_refuse: bool) -> None:
    objects = [*sender("jobs", "dlq"), *queue("dlq", max_length=2, **settings)]
    [finding] = group_problems(list_problems(VhostModel(objects=objects)))
    assert ("reject-publish" in finding.fix) == can_refuse


def test_copied_dead_letters_block() -> None:
    resources = [topologies.exchange("dead", "fanout")]
    for name in ("mail", "bills"):
        resources += [
            topologies.queue(name, x_dead_letter_exchange="dead", x_dead_letter_routing_key=name),
            topologies.queue(f"{name}.dlq", x_delivery_limit=-1),
            topologies.binding("dead", f"{name}.dlq", name),
        ]
    [line] = topologies.analyze(resources)
    assert line.startswith("blocked forbid-message-loops")


def test_exchange_that_a_shovel_reads_needs_no_binding() -> None:
    shovel = topologies.plain("Shovel", "out", name="out", srcExchange="out")
    assert "no binding" not in str(topologies.analyze(topologies.shop(topologies.exchange("out", "topic"), shovel)))
