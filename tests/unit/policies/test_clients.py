"""Tests the rules for consumers, publishers and RabbitMQ users."""

from typing import Any

import pytest

from policies.resources import Resource
from policies.rules.clients import CONSUMES, LISTENS, PUBLISHES, SENDS
from tests.common.policies.pack import Case, changed, kubernetes, make_resource, messages
from tests.common.policies.queues import binding, exchange, queue

QUEUE = queue("work")
EXCHANGE = exchange("direct")
BINDING = binding("direct", "work", "work")


def worker(annotations: dict[str, str], replicas: int = 1) -> Resource:
    return kubernetes("Deployment", "worker", {"replicas": replicas}, annotations=annotations)


def worker_with_login(user: str, suffix: str = "-user-credentials") -> Resource:
    login = {"name": "RABBITMQ_PASSWORD", "valueFrom": {"secretKeyRef": {"name": f"{user}{suffix}"}}}
    return changed(worker({CONSUMES: "work"}), "spec.template", {"spec": {"containers": [{"env": [login]}]}})


def permission(**permissions: str) -> Resource:
    spec = {"userReference": {"name": "worker"}, "permissions": {"configure": "^$", **permissions}}
    return kubernetes("Permission", "worker", spec)


def user(**spec: Any) -> Resource:
    return kubernetes("User", "worker", spec)


WORKER = worker({CONSUMES: "work", PUBLISHES: "direct"})
GOOD = (QUEUE, EXCHANGE, BINDING, WORKER)
PERMISSION = permission(read="^(work)$", write="^(direct)$")

CASES = [
    Case("require-consumers", GOOD, (QUEUE,), "work without a consumer"),
    Case("require-consumers", GOOD, (QUEUE, worker({CONSUMES: "work"}, replicas=0)), "work without a consumer"),
    Case("require-consumers", (QUEUE,), (queue("mail"),), "mail without a consumer", {"unattended": ["wor*"]}),
    Case("require-queues-of-consumers", GOOD, (WORKER,), "work without a Queue"),
    Case("require-routes-of-publishers", GOOD, (EXCHANGE, WORKER), "direct without a binding"),
    Case("require-routes-of-publishers", GOOD, (BINDING, WORKER), "direct without an Exchange"),
    Case(
        "require-routes-of-publishers",
        (exchange("events"), worker({LISTENS: "events", PUBLISHES: "events"})),
        (exchange("events"), worker({PUBLISHES: "events"})),
        "events without a binding",
    ),
    *(
        Case(
            "require-routes-of-publishers",
            (QUEUE, EXCHANGE, BINDING, worker({SENDS: "direct/work"})),
            (QUEUE, EXCHANGE, other, worker({SENDS: "direct/work"})),
            "direct/work without a binding, wanted a Binding from direct to the queue work by its name",
        )
        for other in (binding("direct", "work", "works"), binding("other", "work", "work"))
    ),
    Case("require-bound-queues", GOOD, (QUEUE, EXCHANGE), "work without a binding"),
    Case("require-bound-queues", GOOD, (QUEUE, BINDING), "spec.source is direct"),
    Case("require-bound-queues", GOOD, (EXCHANGE, BINDING), "spec.destination is work"),
    Case("require-rights-for-work", (WORKER, PERMISSION), (WORKER,), "a right of worker to read work"),
    Case(
        "require-rights-for-work",
        (WORKER, PERMISSION),
        (WORKER, changed(PERMISSION, "spec.permissions.write", "^$")),
        "a right of worker to write direct",
    ),
    Case(
        "require-rights-for-work",
        (worker_with_login("worker"), PERMISSION),
        (worker_with_login("other"), PERMISSION),
        "secretKeyRef.name is other-user-credentials, wanted worker-user-credentials",
    ),
    Case(
        "require-rights-for-work",
        (worker_with_login("worker", "-user"), user(importCredentialsSecret={"name": "worker-user"}), PERMISSION),
        (
            worker_with_login("other", "-user"),
            kubernetes("User", "other", {"importCredentialsSecret": {"name": "other-user"}}),
            PERMISSION,
        ),
        "secretKeyRef.name is other-user, wanted worker-user",
    ),
    *(
        Case("forbid-powerful-users", (user(tags=["monitoring"]),), (user(tags=[tag]),), f"spec.tags is {tag}")
        for tag in ("administrator", "policymaker")
    ),
    *(
        Case("forbid-wildcard-permissions", (PERMISSION,), (permission(read=pattern),), "spec.permissions.read")
        for pattern in (".*", "", "^.*$", "^(work|dlq.*)$", "work", "^", "^(work.+)$")
        if pattern
    ),
    *(
        Case("forbid-wildcard-permissions", (permission(**{right: ""}),), (permission(**{right: ".*"}),), right)
        for right in ("configure", "write")
    ),
    Case(
        "require-rights-for-work",
        (worker({LISTENS: "events"}), permission(read="^events$")),
        (worker({LISTENS: "events"}), permission(read="", write="^events$")),
        "a right of worker to read events",
    ),
    Case(
        "require-queues-of-consumers",
        (*GOOD, changed(PERMISSION, "spec.vhost", "v")),
        (*GOOD, changed(PERMISSION, "spec.vhost", "other")),
        "work without a Queue",
    ),
    Case("require-known-users", (user(), PERMISSION), (user(),), "worker without a Permission"),
    Case("require-known-users", (user(), PERMISSION), (PERMISSION,), "is worker, wanted a User in the namespace scan"),
]


@pytest.mark.parametrize("case", CASES, ids=str)
def test_client_rules_block_only_violations(case: Case) -> None:
    case.check()


def test_permission_in_other_namespace_does_not_count() -> None:
    elsewhere = kubernetes("Permission", "worker", dict(PERMISSION.get("spec")), namespace="other")
    assert messages("require-rights-for-work", WORKER, elsewhere)
    assert messages("require-known-users", user(), elsewhere)


def test_service_may_have_a_user_of_another_name() -> None:
    others = changed(PERMISSION, "spec.userReference.name", "other")
    assert not messages("require-rights-for-work", worker_with_login("other"), others)
    assert messages(
        "require-rights-for-work", worker_with_login("other"), changed(others, "spec.permissions.read", "^$")
    )


@pytest.mark.parametrize(
    ("parents", "vhost", "passes"),
    [
        ("eco2:users:User$", "eco2", False),
        ("eco2:celery:CeleryApp$eco2:users:User$", "shop", False),
        ("eco2:users:User$", "shop", True),
        ("eco2:rabbitmq:Vhost$eco2:users:User$", "eco2", True),
        ("", "eco2", True),
    ],
)
def test_only_eco2_and_celery_users_may_not_use_a_prefix(parents: str, vhost: str, passes: bool) -> None:
    properties = {"spec": {"vhost": vhost, "permissions": {"read": "^work.*"}}}
    urn = f"urn:pulumi:dev::eco2::{parents}{PERMISSION.type}::worker"
    resource = make_resource(PERMISSION.type, "worker", properties, urn=urn)
    assert (not messages("forbid-wildcard-permissions", resource)) == passes


def test_binding_to_an_exchange_needs_no_queue_of_that_name() -> None:
    onward = changed(binding("direct", "events"), "spec.destinationType", "exchange")
    assert not messages("require-bound-queues", *GOOD, exchange("events"), onward)


def test_invalid_pattern_grants_nothing_and_is_reported_at_its_permission() -> None:
    [message] = messages("require-rights-for-work", worker({CONSUMES: "work"}), permission(read="^(work"))
    assert "Permission scan/worker: spec.permissions.read is ^(work" in message
