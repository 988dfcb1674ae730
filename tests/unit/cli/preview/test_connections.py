"""Tests that a report names the RabbitMQ users whose connections a change closes."""

from typing import Any

import pytest

from eco2._cli.preview.report import Section
from eco2._engine.events import Step
from eco2._engine.markers import SECRET, SPECIAL, UNKNOWN
from tests.common.cli.steps import report_of, step

PERMISSION = "rabbitmq.com/v1beta1:Permission"
USER = "rabbitmq.com/v1beta1:User"
ON_BROKER = {"rabbitmqClusterReference": {"name": "mq"}}
LOGIN = {"spec": {**ON_BROKER, "importCredentialsSecret": {"name": "login"}}}
WORKER = "disconnect User shop/worker"


def broker(old: str, new: str = "", name: str = "mq") -> Step:
    before, after = ({"spec": {"image": f"rabbitmq:{tag}"}} for tag in (old, new or old))
    return step("update" if new else "same", "rabbitmq.com/v1beta1:RabbitmqCluster", before, after, name)


def reading(pattern: Any) -> dict[str, Any]:
    return {"spec": {**ON_BROKER, "userReference": {"name": "worker"}, "permissions": {"read": pattern}}}


def list_disconnected(*steps: Step) -> dict[str, str]:
    entries = report_of(*steps).entries.get(Section.DISRUPTIONS, {})
    return {title: details[0] for title, details in entries.items()}


@pytest.mark.parametrize(
    ("brokers", "closes"),
    [
        ([broker("4.2.9-management")], False),
        ([broker("4.3.9-management")], True),
        ([broker("4.4.2-management")], True),
        ([broker("4.2.9", "4.3.9")], True),
        ([broker("latest")], True),
        ([broker("4.2.9", name="other")], True),
        ([], True),
    ],
)
def test_widened_permission_closes_connections_unless_the_series_keeps_them(brokers: list[Step], closes: bool) -> None:
    widened = step("update", PERMISSION, reading("^(a)$"), reading("^(a|b)$"))
    assert (WORKER in list_disconnected(widened, *brokers)) == closes


@pytest.mark.parametrize("new", [reading("^(b|a)$"), reading("^(a)$"), reading(UNKNOWN), {"spec": {SPECIAL: SECRET}}])
def test_any_changed_permission_needs_a_review(new: dict[str, Any]) -> None:
    text = report_of(step("update", PERMISSION, reading("^(a|b)$"), new), broker("4.4.2")).text()
    assert text.startswith("Review carefully")
    assert WORKER in text


def test_new_or_relabelled_permission_closes_nothing() -> None:
    relabelled = reading("a") | {"metadata": {"labels": {"team": "shop"}}}
    assert not list_disconnected(step("update", PERMISSION, reading("a"), relabelled))
    assert not list_disconnected(step("create", PERMISSION, None, reading("a")))


@pytest.mark.parametrize("tag", ["4.2.9", "4.4.2"])
@pytest.mark.parametrize("operation", ["delete", "replace"])
def test_removed_user_is_named_once_on_every_series(operation: str, tag: str) -> None:
    user = step(operation, USER, LOGIN, LOGIN if operation == "replace" else None, "worker")
    disconnected = list_disconnected(step("delete", PERMISSION, reading("a")), user, broker(tag))
    assert disconnected == {WORKER: "RabbitMQ closes its connections, because the user is deleted."}


def test_retained_user_keeps_its_connections() -> None:
    assert not list_disconnected(step("delete", USER, LOGIN, old_options={"retainOnDelete": True}))


@pytest.mark.parametrize(("secret", "may_close"), [("login", True), ("other", False)])
def test_changed_password_may_close_connections(secret: str, may_close: bool) -> None:
    data = {"data": {SPECIAL: SECRET}}
    rotated = step("replace", "core/v1:Secret", data, data, secret, paths=("data.password",))
    disconnected = list_disconnected(rotated, step("same", USER, LOGIN, LOGIN, "worker"), broker("4.4.2"))
    assert ("may close" in disconnected.get(WORKER, "")) == may_close
