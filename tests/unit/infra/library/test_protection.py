"""The setting eco2:unprotect lifts the protection of what it names, and of nothing else."""

import pulumi
import pytest
from eco2 import CeleryApp, Exchange, PostgreSQL, Queue, RabbitMQ, Redis, SharedVolume, Vhost, Worker

from infra.library.engine.errors import SettingsError
from infra.library.protection.subjects import UNPROTECTED
from tests.common.recording import Recording, record
from tests.common.stacks import PINNED


def declare_shop() -> None:
    broker = RabbitMQ.existing("mq", namespace="mq", cluster=PINNED)
    queues = [Queue(name="invoices", bindings={"events": ["paid"]}, retry_after="5s"), Queue(name="orders")]
    Vhost("shop", broker=broker, exchanges=[Exchange(name="events")], queues=queues)
    Vhost("blog", broker=broker, queues=[Queue(name="orders")])
    PostgreSQL("db", cluster=PINNED, install_operator=False)
    Redis("cache", cluster=PINNED)
    Redis("shop", cluster=PINNED)


def declare_app() -> None:
    CeleryApp(
        "notes",
        broker=RabbitMQ.existing("mq", namespace="mq", cluster=PINNED),
        image="registry.example/notes:1",
        app="notes",
        workers={"default": Worker(queues=["celery", "mail"])},
        generated_secrets=["SECRET_KEY"],
        shared=SharedVolume(["/media"]),
    )


def list_lifted(stack: Recording) -> set[str]:
    """Returns the objects with the annotation, which must be unprotected."""
    lifted = [item for item in stack.resources if UNPROTECTED in item.metadata.get("annotations", {})]
    assert not any(item.protected for item in lifted)
    return {f"{item.inputs['kind']} {item.spec.get('name') or item.metadata['name']}" for item in lifted}


def count_protected(stack: Recording) -> int:
    return sum(item.protected for item in stack.resources)


@pytest.mark.parametrize(
    ("program", "setting", "expected"),
    [
        (
            declare_shop,
            "invoices",
            {"Queue invoices", "Queue dlq.invoices", "Queue retry.invoices"}
            | {"Exchange to.invoices", "Exchange dlq.invoices", "Exchange retry.invoices"},
        ),
        (declare_shop, "retry.invoices", {"Queue retry.invoices", "Exchange retry.invoices"}),
        (
            declare_shop,
            " events, db,",
            {"Exchange events", "Exchange eco2.unrouted.events", "Queue eco2.unrouted.events"}
            | {"Cluster db", "Secret db-password", "Namespace db"},
        ),
        (declare_shop, "redis/shop", {"StatefulSet shop", "Secret shop-password", "Namespace shop"}),
        (
            declare_shop,
            "queue/blog/orders",
            {"Queue orders", "Queue dlq.orders", "Exchange to.orders", "Exchange dlq.orders"},
        ),
        (declare_app, "mail", {"Queue mail", "Queue dlq.mail"}),
        (declare_app, "notes-shared", {"PersistentVolumeClaim notes-shared"}),
    ],
)
def test_entry_lifts_only_what_it_names(program, setting: str, expected: set[str]) -> None:
    stack = record(program, {"eco2:unprotect": setting})
    assert list_lifted(stack) == expected
    assert count_protected(stack) == count_protected(record(program)) - len(expected)


def test_component_name_lifts_all_of_its_data() -> None:
    assert count_protected(record(declare_app, {"eco2:unprotect": "notes"})) == 0


@pytest.mark.parametrize(
    ("setting", "choices"),
    [("shop", "vhost/shop or redis/shop"), ("orders", "queue/shop/orders or queue/blog/orders")],
)
def test_ambiguous_entry_is_refused(setting: str, choices: str) -> None:
    with pytest.raises(SettingsError, match=f"Write {choices} instead"):
        record(declare_shop, {"eco2:unprotect": setting})


def test_users_own_option_still_protects() -> None:
    stack = record(
        lambda: Redis("cache", cluster=PINNED, opts=pulumi.ResourceOptions(protect=True)), {"eco2:unprotect": "cache"}
    )
    assert stack.one("StatefulSet", "cache").protected


def test_switch_to_a_single_redis_removes_nothing_protected() -> None:
    def list_protected(high_availability: bool) -> set[tuple[str, str]]:
        stack = record(lambda: Redis("cache", cluster=PINNED, high_availability=high_availability))
        return {(item.inputs["kind"], item.metadata["name"]) for item in stack.resources if item.protected}

    assert ("StatefulSet", "cache") in list_protected(True)
    assert list_protected(True) == list_protected(False)
