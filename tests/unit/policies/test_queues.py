"""Tests the rules for queues and their policies, starting from a complete work queue."""

from typing import Any

import pytest

from policies.celery_apps import TASKS
from policies.resources import UNKNOWN, Resource, Stack
from policies.rules.queues import MILLISECONDS_A_DAY
from policies.topology.style import ARCHIVE, DELAY
from tests.common.policies.pack import Case, changed, kubernetes, messages, reports, rule
from tests.common.policies.queues import DEAD_WORK, binding, exchange, queue
from tests.common.policies.topologies import plain, within

WORK = "work"
ARCHIVED = f"{ARCHIVE}work"
LATER = f"{DELAY}10s"
SAFE = {"dead-letter-strategy": "at-least-once", "overflow": "reject-publish", "max-length-bytes": 1024}


def policy(name: str, applies_to: str = "quorum_queues", **definition: Any) -> Resource:
    spec = {"name": name, "vhost": "v", "pattern": f"^{name}$".replace(".", r"\."), "applyTo": applies_to}
    return kubernetes(
        "Policy", name, {**spec, "definition": {key.replace("_", "-"): value for key, value in definition.items()}}
    )


def dead_letter_settings(key: str | None, to: str = "dlx") -> dict[str, Any]:
    return {**SAFE, "dead-letter-exchange": to, **({"dead-letter-routing-key": key} if key else {})}


QUEUE = queue(WORK)
POLICY = policy(WORK, **dead_letter_settings(DEAD_WORK), delivery_limit=10, message_ttl=1000)
DEAD_POLICY = policy(DEAD_WORK, **dead_letter_settings(ARCHIVED), delivery_limit=-1, message_ttl=2000)
ARCHIVE_POLICY = policy(ARCHIVED, delivery_limit=-1, message_ttl=30 * MILLISECONDS_A_DAY)
REST = (
    exchange("dlx"),
    queue(DEAD_WORK),
    queue(ARCHIVED),
    ARCHIVE_POLICY,
    binding("dlx", DEAD_WORK, DEAD_WORK),
    binding("dlx", ARCHIVED, ARCHIVED),
)
VALID_STACK = (QUEUE, POLICY, DEAD_POLICY, *REST)
DELAY_POLICY = policy(LATER, **dead_letter_settings(None, to=""), message_ttl=10_000)
EXCHANGE = exchange("direct")
ALTERNATE = policy("direct", "exchanges", alternate_exchange="unrouted")
FANOUT = exchange("unrouted", "fanout")
UNROUTED = (FANOUT, binding("unrouted", WORK), QUEUE)
DEFINITION = "spec.definition"
UNBOUNDED_DELAY = changed(DELAY_POLICY, f"{DEFINITION}.max-length-bytes", ...)


def with_policy(path: str, value: Any) -> tuple[Resource, ...]:
    return (QUEUE, changed(POLICY, path, value), DEAD_POLICY, *REST)


def with_dead_policy(path: str, value: Any) -> tuple[Resource, ...]:
    return (QUEUE, POLICY, changed(DEAD_POLICY, path, value), *REST)


CASES = [
    Case("require-quorum-queues", (QUEUE,), (changed(QUEUE, "spec.type", "classic"),), "spec.type is classic"),
    Case("require-quorum-queues", (QUEUE,), (changed(QUEUE, "spec.durable", False),), "spec.durable is false"),
    Case("forbid-queue-arguments", (QUEUE,), (queue(WORK, arguments={"x-message-ttl": 1}),), "spec.arguments"),
    *(
        Case("require-exact-policy-patterns", (POLICY,), (changed(POLICY, "spec.pattern", pattern),), "spec.pattern")
        for pattern in ("work", "^work", "work$", "^work.a$", "^.*$", "^(work|other)$", "")
    ),
    Case("require-one-policy-per-queue", VALID_STACK, (QUEUE,), "with 0 policies"),
    Case(
        "require-one-policy-per-queue", VALID_STACK, with_policy("spec.pattern", "work"), f"{DEAD_WORK} with 2 policies"
    ),
    *(
        Case("require-work-queue-limits", VALID_STACK, with_policy(f"{DEFINITION}.{key}", ...), f"{key} is not set")
        for key in ("dead-letter-exchange", "delivery-limit", "message-ttl")
    ),
    Case(
        "require-work-queue-limits",
        VALID_STACK,
        with_policy(f"{DEFINITION}.delivery-limit", -1),
        "delivery-limit is -1, wanted a limit",
    ),
    Case("require-work-queue-limits", VALID_STACK, with_policy(f"{DEFINITION}.message-ttl", 0), "message-ttl is 0"),
    Case(
        "require-safe-dead-lettering",
        (ARCHIVE_POLICY, changed(UNBOUNDED_DELAY, f"{DEFINITION}.max-length", 5)),
        (UNBOUNDED_DELAY,),
        "a length at which publishers are refused",
    ),
    Case(
        "require-archives",
        VALID_STACK,
        (queue(ARCHIVED), changed(ARCHIVE_POLICY, f"{DEFINITION}.delivery-limit", 20)),
        "delivery-limit is 20",
    ),
    Case("require-alternate-exchanges", (exchange("events", "topic"),), (exchange(TASKS, "topic"),), f"of {TASKS}"),
    Case("require-work-queue-limits", VALID_STACK, (QUEUE,), "spec.definition.message-ttl is not set"),
    Case(
        "require-dead-letter-queues",
        VALID_STACK,
        (QUEUE, POLICY, DEAD_POLICY, *(resource for resource in REST if resource.kind != "Binding")),
        "dead-letter-routing-key",
    ),
    Case(
        "require-dead-letter-queues",
        VALID_STACK,
        (QUEUE, POLICY, *(resource for resource in REST if resource.object_name != DEAD_WORK)),
        "dead-letter-routing-key",
    ),
    Case(
        "require-dead-letter-queues",
        VALID_STACK,
        with_dead_policy(f"{DEFINITION}.message-ttl", 1000),
        "message-ttl is 1000, wanted more than the 1000 ms",
    ),
    *(
        Case("require-safe-dead-lettering", (POLICY,), (changed(POLICY, f"{DEFINITION}.{key}", value),), key)
        for key, value in (
            ("dead-letter-strategy", "at-most-once"),
            ("dead-letter-strategy", ...),
            ("overflow", "drop-head"),
            ("max-length-bytes", ...),
        )
    ),
    Case(
        "require-archives",
        VALID_STACK,
        with_dead_policy(f"{DEFINITION}.dead-letter-routing-key", DEAD_WORK),
        f"wanted {ARCHIVED}",
    ),
    Case("require-archives", VALID_STACK, with_dead_policy(f"{DEFINITION}.delivery-limit", 10), "delivery-limit is 10"),
    Case(
        "require-archives",
        VALID_STACK,
        (queue(ARCHIVED), changed(ARCHIVE_POLICY, f"{DEFINITION}.message-ttl", MILLISECONDS_A_DAY)),
        "the 30 days that are documented",
    ),
    Case(
        "require-archives",
        VALID_STACK,
        (queue(ARCHIVED), changed(ARCHIVE_POLICY, f"{DEFINITION}.dead-letter-exchange", "dlx")),
        "dead-letter-exchange is dlx, wanted none",
    ),
    *(
        Case(
            "require-retry-delays",
            (queue(LATER), DELAY_POLICY),
            (queue(LATER), changed(DELAY_POLICY, f"{DEFINITION}.{key}", value)),
            key,
        )
        for key, value in (
            ("message-ttl", 1000),
            ("dead-letter-exchange", "dlx"),
            ("dead-letter-routing-key", WORK),
        )
    ),
    Case("require-alternate-exchanges", (EXCHANGE, ALTERNATE, *UNROUTED), (EXCHANGE,), "spec.name is direct"),
    Case(
        "require-alternate-exchanges",
        (EXCHANGE, ALTERNATE, *UNROUTED),
        (EXCHANGE, ALTERNATE, FANOUT, queue(DEAD_WORK), binding("unrouted", DEAD_WORK)),
        f"alternate-exchange is unrouted, wanted one that leads to {DEAD_WORK} by way of another queue",
    ),
    *(
        Case(
            "require-own-routing-keys",
            (EXCHANGE, QUEUE, binding("direct", WORK, WORK), binding("events", WORK), binding("direct", "copy", WORK)),
            (EXCHANGE, QUEUE, bound),
            says,
            {"copies": ["copy"]},
        )
        for bound, says in (
            (binding("direct", WORK, "works"), "spec.routingKey is works, wanted work, the key of the messages"),
            (binding("direct", "copy", "works"), "the name of a queue of which copy gets copies"),
        )
    ),
    Case("require-alternate-exchanges", (EXCHANGE, ALTERNATE, *UNROUTED), (EXCHANGE, ALTERNATE), "alternate-exchange"),
]


@pytest.mark.parametrize("case", CASES, ids=str)
def test_queue_rules_block_only_violations(case: Case) -> None:
    case.check()


def test_queues_can_be_exempted_from_limits() -> None:
    bare = (QUEUE, policy(WORK, delivery_limit=10))
    settings = {"without_ttl": [WORK], "without_dead_letters": ["wor*"]}
    assert not messages("require-work-queue-limits", *bare, **settings)


def test_higher_priority_policy_wins() -> None:
    lax = policy(WORK, delivery_limit=10)
    assert messages("require-work-queue-limits", QUEUE, POLICY, changed(lax, "spec.priority", 1))
    assert not messages("require-work-queue-limits", QUEUE, changed(POLICY, "spec.priority", 1), lax)


def test_dead_letters_may_use_default_exchange() -> None:
    straight = policy(WORK, **dead_letter_settings("failed", to=""), delivery_limit=10, message_ttl=1000)
    stack = (QUEUE, straight, queue("failed"), policy("failed"))
    for name in ("require-dead-letter-queues", "require-work-queue-limits"):
        assert not messages(name, *stack)
    assert messages("require-dead-letter-queues", QUEUE, straight)


def test_drop_head_queue_is_treated_as_copy() -> None:
    copies = (queue("copy"), policy("copy", overflow="drop-head", delivery_limit=10, message_ttl=1000))
    assert not messages("require-work-queue-limits", *copies)
    assert not messages("require-own-routing-keys", EXCHANGE, QUEUE, binding("direct", "copy", WORK), *copies)


def test_unknown_dead_letter_route_passes() -> None:
    unknown = with_policy(f"{DEFINITION}.dead-letter-exchange", UNKNOWN)
    for name in ("require-dead-letter-queues", "require-work-queue-limits"):
        assert not messages(name, *unknown)


@pytest.mark.parametrize(("broker", "count"), [({}, 0), ({"replicas": 1}, 0), ({"replicas": 3}, 1)])
def test_classic_queue_gets_a_notice_only_if_it_could_be_replicated(broker: dict[str, int], count: int) -> None:
    classic = plain("Queue", WORK, name=WORK, type="classic", durable=True)
    found = reports(rule("require-quorum-queues"), Stack((plain("RabbitmqCluster", "mq", **broker), classic)), {})
    assert [report.is_notice for report in found] == [True] * count


@pytest.mark.parametrize(("parent", "is_notice"), [("eco2:rabbitmq:Vhost", True), ("shop:index:Orders", False)])
def test_transient_queue_is_blocked_unless_a_vhost_asks_for_it(parent: str, is_notice: bool) -> None:
    transient = within(parent, plain("Queue", WORK, name=WORK, type="classic", durable=False))
    [report] = reports(rule("require-quorum-queues"), Stack((plain("RabbitmqCluster", "mq"), transient)), {})
    assert report.is_notice == is_notice


@pytest.mark.parametrize(
    ("name", "resources"),
    [
        ("require-work-queue-limits", with_policy(f"{DEFINITION}.message-ttl", ...)),
        ("require-archives", (queue(DEAD_WORK), policy(DEAD_WORK, **ARCHIVE_POLICY.get(DEFINITION)))),
        ("require-alternate-exchanges", (EXCHANGE, ALTERNATE, queue(DEAD_WORK), binding("unrouted", DEAD_WORK))),
    ],
)
def test_celery_app_needs_no_ttl_archive_or_detour(name: str, resources: tuple[Resource, ...]) -> None:
    celery = (exchange(TASKS, "topic"), policy(TASKS, "exchanges", alternate_exchange="unrouted"))
    assert messages(name, FANOUT, *resources)
    assert not messages(name, FANOUT, *resources, *celery)


def test_delay_queue_and_queue_without_ttl_have_valid_dead_letter_routes() -> None:
    without_ttl = with_policy(f"{DEFINITION}.message-ttl", ...)
    assert not messages("require-dead-letter-queues", queue(LATER), DELAY_POLICY, *without_ttl)


def test_topic_binding_may_have_any_key() -> None:
    assert not messages("require-own-routing-keys", exchange("events", "topic"), QUEUE, binding("events", WORK, "#"))


def test_auto_deleted_queue_may_be_transient_outside_the_style() -> None:
    temporary = plain("Queue", WORK, name=WORK, type="classic", durable=False, autoDelete=True)
    assert not messages("require-quorum-queues", plain("RabbitmqCluster", "mq"), temporary)
