"""Definitions files with one finding each, and the file that results from each alternative of its printed fix."""

from typing import Any, NamedTuple

from eco2._routing.causes import Cause

Entry = tuple[str, dict[str, Any]]
"""An object, after the name of its section."""


class Case(NamedTuple):
    cause: Cause
    broken: dict[str, Any]
    fixes: dict[str, dict[str, Any]]
    """The corrected files. Together, the keys are the whole text of the fix."""


def build(*entries: Entry, version: str = "") -> dict[str, Any]:
    document: dict[str, Any] = {"vhosts": [{"name": "shop"}]}
    for section, fields in entries:
        document.setdefault(section, []).append({"vhost": "shop", **fields})
    return document | ({"rabbit_version": version} if version else {})


def _hyphenate(values: dict[str, Any], prefix: str = "") -> dict[str, Any]:
    return {prefix + key.replace("_", "-"): value for key, value in values.items()}


def queue(name: str = "work", *, durable: bool = True, **arguments: Any) -> Entry:
    return "queues", {"name": name, "durable": durable, "auto_delete": False, "arguments": _hyphenate(arguments, "x-")}


def quorum(name: str = "work", **arguments: Any) -> Entry:
    return queue(name, queue_type="quorum", **arguments)


def exchange(name: str, kind: str = "direct", *, durable: bool = True) -> Entry:
    return "exchanges", {"name": name, "type": kind, "durable": durable, "auto_delete": False, "arguments": {}}


def bind(source: str, destination: str, key: str = "", **arguments: Any) -> Entry:
    ends = {"source": source, "destination": destination, "destination_type": "queue"}
    return "bindings", ends | {"routing_key": key, "arguments": _hyphenate(arguments)}


def policy(name: str = "limits", pattern: str = "^work$", priority: int = 0, to: str = "queues", **keys: Any) -> Entry:
    scope = {"name": name, "pattern": pattern, "priority": priority, "apply-to": to}
    return "policies", scope | {"definition": _hyphenate(keys)}


def route(exchange_name: str, key: str) -> dict[str, Any]:
    return {"dead_letter_exchange": exchange_name, "dead_letter_routing_key": key}


WORK = queue()
PARKED = queue("parked")
TO_PARKED = route("", "parked")
DEAD = (exchange("dead"), PARKED, bind("dead", "parked", "failed"))
PLAIN = build(WORK)
RETRY = {"delayed_retry_type": "all", "delayed_retry_min": 1000}
CALLS = quorum(delivery_limit=-1)
SUBSCRIBERS = (exchange("events", "fanout"), queue("mail"), bind("events", "mail"), bind("events", "work"))
BY_KEY = (WORK, queue("mail"), bind("events", "work", "paid"), bind("events", "mail", "sent"))
SENDERS = (queue("a", **route("dead", "a")), queue("b", **route("dead", "b")))
OWN_DEAD_LETTERS = (queue("a.dlq"), queue("b.dlq"), bind("dead", "a.dlq", "a"), bind("dead", "b.dlq", "b"))
FULL = {"max_length": 5, "overflow": "reject-publish"}

REFUSED = {
    "long name": Case(Cause.INVALID_NAME, build(queue("w" * 256)), {"Choose another name": PLAIN}),
    "temporary quorum queue": Case(
        Cause.INVALID_QUEUE,
        build(quorum(durable=False), version="4.2.5"),
        {
            "Make the queue durable and permanent,": build(quorum()),
            "or use a classic queue": build(queue(durable=False), version="4.2.5"),
        },
    ),
    "unknown exchange type": Case(
        Cause.INVALID_EXCHANGE,
        build(exchange("events", "topics")),
        {"Correct the exchange's type or arguments": build(exchange("events", "topic"))},
    ),
    "invalid argument": Case(
        Cause.INVALID_ARGUMENT,
        build(queue(max_priority="5")),
        {"Correct": build(queue(max_priority=5)), "or remove the argument, because the broker refuses it": PLAIN},
    ),
    "argument of another type": Case(
        Cause.INVALID_ARGUMENT, build(queue(stream_max_segment_size_bytes=1)), {"Remove the argument": PLAIN}
    ),
    "invalid binding": Case(
        Cause.INVALID_BINDING,
        build(WORK, bind("amq.headers", "work", x_match="some", size=1)),
        {"Correct": build(WORK, bind("amq.headers", "work", x_match="any", size=1)), "or remove the binding": PLAIN},
    ),
    "invalid policy": Case(
        Cause.INVALID_POLICY,
        build(WORK, policy(max_length="5")),
        {"Correct the policy, because the broker refuses it": build(WORK, policy(max_length=5))},
    ),
    "empty policy": Case(Cause.INVALID_POLICY, build(WORK, policy()), {"Remove the policy": PLAIN}),
    "keys of a later series": Case(
        Cause.INVALID_POLICY,
        build(quorum(), policy(delivery_limit=-1, **RETRY), version="4.2.5"),
        {
            "Upgrade the broker to RabbitMQ 4.3,": build(quorum(), policy(delivery_limit=-1, **RETRY), version="4.3.6"),
            "or remove delayed-retry-type and delayed-retry-min": build(
                quorum(), policy(delivery_limit=-1), version="4.2.5"
            ),
        },
    ),
    "only keys of a later series": Case(
        Cause.INVALID_POLICY,
        build(CALLS, policy(member_placement_tag="zone"), version="4.3.6"),
        {
            "Upgrade the broker to RabbitMQ 4.4,": build(CALLS, policy(member_placement_tag="zone"), version="4.4.2"),
            "or remove the policy": build(CALLS, version="4.3.6"),
        },
    ),
    "mirroring": Case(
        Cause.QUEUE_MIRRORING,
        build(WORK, policy(ha_mode="all", max_length=5)),
        {"Remove the ha-* keys, and use quorum queues for replication": build(quorum(), policy(max_length=5))},
    ),
    "only mirroring": Case(
        Cause.QUEUE_MIRRORING,
        build(WORK, policy(ha_mode="all")),
        {"Remove the policy, and use quorum queues for replication": build(quorum())},
    ),
    "undeclared destination": Case(
        Cause.MISSING_QUEUE,
        build(WORK, bind("amq.direct", "jobs")),
        {
            "Correct the name,": build(WORK, bind("amq.direct", "work")),
            "or declare the queue": build(WORK, queue("jobs"), bind("amq.direct", "jobs")),
        },
    ),
    "undeclared source": Case(
        Cause.MISSING_EXCHANGE,
        build(WORK, bind("events", "work")),
        {
            "Correct the name,": build(WORK, bind("amq.direct", "work")),
            "or declare the exchange and its bindings": build(WORK, exchange("events"), bind("events", "work")),
        },
    ),
    "reserved source": Case(
        Cause.MISSING_EXCHANGE,
        build(WORK, bind("amq.events", "work")),
        {"Correct the name": build(WORK, bind("amq.direct", "work"))},
    ),
}

IGNORED = {
    "unsupported key": Case(
        Cause.UNSUPPORTED_POLICY,
        build(WORK, policy(delivery_limit=5, max_length=5)),
        {
            "Remove that key,": build(WORK, policy(max_length=5)),
            "or write a separate policy for each queue type": build(
                WORK,
                policy(to="classic_queues", max_length=5),
                policy("quorum", "^work", to="quorum_queues", delivery_limit=5, max_length=5),
            ),
        },
    ),
    "lower priority": Case(
        Cause.OVERRIDDEN_POLICY,
        build(WORK, PARKED, policy(priority=1, max_length=5), policy("dead", **TO_PARKED)),
        {
            "Put all keys into the one policy with the highest priority": build(
                WORK, PARKED, policy(priority=1, max_length=5, **TO_PARKED)
            )
        },
    ),
    "same priority": Case(
        Cause.OVERRIDDEN_POLICY,
        build(WORK, PARKED, policy(max_length=5), policy("dead", "^wo", **TO_PARKED)),
        {
            "Give one policy a higher priority, and put all keys into that one": build(
                WORK, PARKED, policy(priority=1, max_length=5, **TO_PARKED), policy("dead", "^wo", **TO_PARKED)
            )
        },
    ),
    "policy for another type": Case(
        Cause.UNUSED_POLICY,
        build(WORK, policy(to="quorum_queues", max_length=5)),
        {"Correct the policy's pattern or what it applies to": build(WORK, policy(max_length=5))},
    ),
    "misspelt argument": Case(
        Cause.IGNORED_ARGUMENT,
        build(queue(max_priorty=5)),
        {"Correct": build(queue(max_priority=5)), "or remove the argument": PLAIN},
    ),
    "argument of a later series": Case(
        Cause.IGNORED_ARGUMENT,
        build(quorum(**RETRY), version="4.2.5"),
        {
            "Upgrade the broker to RabbitMQ 4.3,": build(quorum(**RETRY), version="4.3.6"),
            "or remove the argument": build(quorum(), version="4.2.5"),
        },
    ),
    "unsupported overflow": Case(
        Cause.IGNORED_SETTING,
        build(quorum(overflow="reject-publish-dlx")),
        {"Correct": build(quorum(overflow="reject-publish")), "or remove the setting": build(quorum())},
    ),
    "type as a field": Case(
        Cause.IGNORED_TYPE,
        build(("queues", WORK[1] | {"type": "quorum"})),
        {"Set the queue's type with the argument x-queue-type": build(quorum())},
    ),
    "wildcard in a direct exchange": Case(
        Cause.IGNORED_WILDCARD,
        build(WORK, bind("amq.direct", "work", "order.*")),
        {
            "Use a topic exchange,": build(WORK, bind("amq.topic", "work", "order.*")),
            "or bind each key": build(WORK, bind("amq.direct", "work", "order.paid")),
        },
    ),
    "wildcard inside a word": Case(
        Cause.IGNORED_WILDCARD,
        build(WORK, bind("amq.topic", "work", "order*")),
        {
            "Put dots around the wildcard,": build(WORK, bind("amq.topic", "work", "order.*")),
            "or bind each key": build(WORK, bind("amq.topic", "work", "orders")),
        },
    ),
    "no header to match": Case(
        Cause.IGNORED_CONDITION,
        build(WORK, bind("amq.headers", "work", x_match="any")),
        {"Correct the binding's arguments": build(WORK, bind("amq.headers", "work", x_match="any", size=1))},
    ),
    "keys in a fanout exchange": Case(
        Cause.IGNORED_CONDITION,
        build(exchange("events", "fanout"), *BY_KEY),
        {"Use a direct or a topic exchange": build(exchange("events"), *BY_KEY)},
    ),
    "headers in a direct exchange": Case(
        Cause.IGNORED_CONDITION,
        build(WORK, bind("amq.direct", "work", x_match="all", size=1)),
        {
            "Correct the binding's arguments,": build(WORK, bind("amq.direct", "work")),
            "or the exchange's type": build(WORK, bind("amq.headers", "work", x_match="all", size=1)),
        },
    ),
}

LOST = {
    "undeclared dead-letter exchange": Case(
        Cause.MISSING_EXCHANGE,
        build(queue(**route("failures", "failed")), *DEAD),
        {
            "Correct the name,": build(queue(**route("dead", "failed")), *DEAD),
            "or declare the exchange and its bindings": build(
                queue(**route("failures", "failed")), *DEAD, exchange("failures"), bind("failures", "parked", "failed")
            ),
        },
    ),
    "reserved dead-letter exchange": Case(
        Cause.MISSING_EXCHANGE,
        build(queue(**route("amq.dead", "failed")), *DEAD),
        {"Correct the name": build(queue(**route("dead", "failed")), *DEAD)},
    ),
    "undeclared dead-letter queue": Case(
        Cause.MISSING_QUEUE,
        build(queue(**route("", "failed")), PARKED),
        {
            "Correct the name,": build(queue(**TO_PARKED), PARKED),
            "or declare the queue": build(queue(**route("", "failed")), queue("failed")),
        },
    ),
    "empty key for the default exchange": Case(
        Cause.MISSING_QUEUE,
        build(queue(**route("", "")), PARKED),
        {"Set dead-letter-routing-key to the name of a queue": build(queue(**TO_PARKED), PARKED)},
    ),
    "publisher's key for the default exchange": Case(
        Cause.NO_ROUTE,
        build(queue(dead_letter_exchange=""), PARKED, bind("amq.fanout", "work")),
        {
            "Set dead-letter-routing-key to the name of a queue": build(
                queue(**TO_PARKED), PARKED, bind("amq.fanout", "work")
            )
        },
    ),
    "unbound key": Case(
        Cause.NO_ROUTE,
        build(queue(**route("dead", "work")), *DEAD),
        {
            "Bind a queue that matches these messages,": build(
                queue(**route("dead", "work")), *DEAD, bind("dead", "parked", "work")
            ),
            "or change their routing key": build(queue(**route("dead", "failed")), *DEAD),
        },
    ),
    "dead-letter exchange without bindings": Case(
        Cause.NO_ROUTE,
        build(queue(**route("dead", "failed")), exchange("dead")),
        {"Bind a queue that matches these messages": build(queue(**route("dead", "failed")), *DEAD)},
    ),
    "exchange without bindings": Case(
        Cause.NO_ROUTE,
        build(WORK, exchange("events")),
        {
            "Bind a queue to the exchange,": build(WORK, exchange("events"), bind("events", "work")),
            "or remove the exchange": PLAIN,
        },
    ),
    "queue without bindings": Case(
        Cause.NO_ROUTE,
        build(WORK, queue("mail"), exchange("work"), bind("work", "mail")),
        {"Bind the queue": build(WORK, queue("mail"), exchange("work"), bind("work", "mail"), bind("work", "work"))},
    ),
    "unused dead-letter exchange": Case(
        Cause.UNUSED_DEAD_LETTER_ROUTE,
        build(WORK, *DEAD),
        {
            "Set dead-letter-exchange and its routing key on the queues that should use it": build(
                queue(**route("dead", "failed")), *DEAD
            )
        },
    ),
    **{
        name: Case(
            cause,
            build(quorum(**limit)),
            {
                "Add a dead-letter exchange,": build(quorum(**limit, **TO_PARKED), PARKED),
                "or set delivery-limit to -1": build(CALLS),
            },
        )
        for name, cause, limit in (
            ("default delivery limit", Cause.DEFAULT_DELIVERY_LIMIT, {}),
            ("own delivery limit", Cause.DROPPED_AT_LIMIT, {"delivery_limit": 5}),
        )
    },
    "TTL": Case(
        Cause.DROPPED_AT_LIMIT,
        build(queue(message_ttl=1000)),
        {
            "Add a dead-letter exchange,": build(queue(message_ttl=1000, **TO_PARKED), PARKED),
            "or remove the limit": PLAIN,
        },
    ),
    "length": Case(
        Cause.DROPPED_WHEN_FULL,
        build(queue(max_length=5)),
        {
            "Add a dead-letter exchange,": build(queue(max_length=5, **TO_PARKED), PARKED),
            "remove the limit,": PLAIN,
            "or set overflow to reject-publish": build(queue(**FULL)),
        },
    ),
    "length of a dead-letter queue": Case(
        Cause.DROPPED_WHEN_FULL,
        build(queue(**TO_PARKED), queue("parked", max_length=5)),
        {
            "Add a dead-letter exchange,": build(
                queue(**TO_PARKED), queue("parked", max_length=5, **route("", "archive")), queue("archive")
            ),
            "or remove the length limit": build(queue(**TO_PARKED), PARKED),
        },
    ),
    "full dead-letter queue": Case(
        Cause.REFUSED_DEAD_LETTER,
        build(queue(**TO_PARKED), queue("parked", **FULL)),
        {
            "Remove the length limit,": build(queue(**TO_PARKED), queue("parked", overflow="reject-publish")),
            "or use a quorum queue with overflow reject-publish": build(queue(**TO_PARKED), quorum("parked", **FULL)),
        },
    ),
    "expires as an argument": Case(
        Cause.TEMPORARY_QUEUE,
        build(queue(expires=60_000)),
        {"Declare the queue without expires and auto-delete": PLAIN},
    ),
    "expires in a policy": Case(
        Cause.TEMPORARY_QUEUE,
        build(WORK, policy(expires=60_000, max_length=5)),
        {"Remove expires from the policy": build(WORK, policy(max_length=5))},
    ),
    "transient queue": Case(
        Cause.TRANSIENT_QUEUE, build(queue(durable=False), version="4.2.5"), {"Declare the queue as durable": PLAIN}
    ),
    "transient exchange": Case(
        Cause.TRANSIENT_EXCHANGE,
        build(WORK, exchange("events", durable=False), bind("events", "work"), version="4.2.5"),
        {"Declare the exchange as durable": build(WORK, exchange("events"), bind("events", "work"), version="4.2.5")},
    ),
}

DELAY = queue("delay", message_ttl=1000, **route("", "work"))
DELAYED = route("", "delay")
REPEATED = {
    "two queues that expire": Case(
        Cause.EXPIRY_CYCLE,
        build(queue(message_ttl=5000, **DELAYED), DELAY),
        {
            "Remove a TTL,": build(queue(**DELAYED), DELAY),
            "or end the route in a queue without one": build(queue(message_ttl=5000, **TO_PARKED), DELAY, PARKED),
        },
    ),
    "queue that expires into itself": Case(
        Cause.EXPIRY_CYCLE,
        build(queue(message_ttl=5000, **route("", "work"))),
        {"End the route in a queue without a TTL": build(queue(message_ttl=5000, **TO_PARKED), PARKED)},
    ),
    "limit before a delay": Case(
        Cause.LIMIT_CYCLE,
        build(quorum(delivery_limit=5, **DELAYED), DELAY),
        {
            "Turn that limit off,": build(quorum(delivery_limit=-1, **DELAYED), DELAY),
            "or also route the dead letters to a queue that keeps them": build(
                quorum(delivery_limit=5, **route("dead", "failed")), DELAY, *DEAD, bind("dead", "delay", "failed")
            ),
        },
    ),
    "queue that rejects into itself": Case(
        Cause.REJECTION_LOOP,
        build(queue(**route("", "work"))),
        {
            "Add a delay queue,": build(queue(**DELAYED), DELAY),
            "or end the route in a queue without a dead-letter exchange": build(queue(**TO_PARKED), PARKED),
        },
    ),
    "retry through a fanout exchange": Case(
        Cause.COPIED_RETRY,
        build(queue(**DELAYED), queue("delay", message_ttl=1000, dead_letter_exchange="events"), *SUBSCRIBERS),
        {
            "Give each queue its own retry queue, which returns messages by name through the default exchange": build(
                queue(**DELAYED), DELAY, *SUBSCRIBERS
            )
        },
    ),
    "dead letters through a fanout exchange": Case(
        Cause.COPIED_DEAD_LETTER,
        build(*SENDERS, exchange("dead", "fanout"), *OWN_DEAD_LETTERS),
        {
            "Use a direct exchange, and give each queue its own dead-letter-routing-key and binding": build(
                *SENDERS, exchange("dead"), *OWN_DEAD_LETTERS
            )
        },
    ),
}
CASES = REFUSED | IGNORED | LOST | REPEATED


def list_fixed_files() -> list[dict[str, Any]]:
    return [document for case in CASES.values() for document in case.fixes.values()]
