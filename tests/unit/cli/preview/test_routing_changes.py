"""Tests what the report of a pull request says about routing, without any help from the policy pack's messages."""

import pytest

from eco2._cli.preview import routing
from eco2._cli.preview.report import Report, Section
from eco2._engine.events import Events, Message
from policies.resources import Resource
from tests.common.cli.steps import list_steps
from tests.common.policies.pack import changed
from tests.common.policies.topologies import binding, broker, exchange, policy, queue, shop
from tests.preview.repository import section


def compare(before: tuple[Resource, ...], after: tuple[Resource, ...], *errors: Message) -> str:
    events = Events(list_steps(before, after), errors=list(errors))
    report = Report("stack dev")
    routing.add_changes(report, events)
    return report.text()


@pytest.mark.parametrize(
    ("edit", "says"),
    [
        (policy("orders", dead_letter_exchange="dead", queue_mode="lazy"), "ignores the whole policy"),
        (policy("orders", "^order$", dead_letter_exchange="dead"), "orders drops a rejected message"),
        (policy("parked", expires=1000), "expires deletes parked"),
        (queue("new", x_dead_letter_exchange="gone"), "goes to gone, which is not declared"),
        (queue("new"), "drops a message after 20 redeliveries"),
    ],
)
def test_new_way_to_lose_messages_needs_a_review(edit: Resource, says: str) -> None:
    text = compare(shop(), shop(edit))
    assert says in section(text, Section.SAFEGUARDS)
    assert compare(shop(edit), shop(edit, queue("unrelated", "classic"))).startswith("No changes")
    assert not section(compare(shop(edit), shop()), Section.SAFEGUARDS)


def test_subscriber_that_gets_copies_of_retries_needs_a_review() -> None:
    before = shop(policy("parked", message_ttl=5000, dead_letter_exchange="events"))
    text = compare(before, (*before, queue("bills", "classic"), binding("events", "bills", "order.paid")))
    assert text.startswith("Review carefully")
    assert "a copy goes to bills" in text


def test_setting_an_omitted_durable_is_not_refused() -> None:
    assert compare(shop(changed(queue("orders"), "spec.durable", ...)), shop()).startswith("Review carefully")


def test_removed_alternate_exchange_needs_a_review() -> None:
    before = shop(policy("events", apply_to="exchanges", alternate_exchange="dead"))
    assert "events drops a message that matches no binding" in compare(before, shop())


@pytest.mark.parametrize(
    ("edit", "field"),
    [
        (exchange("dead", "topic"), "type"),
        (binding("events", "orders", "order.#"), "routingKey"),
        (queue("orders", x_max_length=5), "arguments"),
    ],
)
def test_update_that_the_operator_cannot_apply_is_refused(edit: Resource, field: str) -> None:
    text = compare(shop(), shop(edit))
    assert text.startswith("Blocked")
    assert f"cannot change spec.{field}" in text


def test_explicit_default_is_no_change() -> None:
    assert compare(shop(), shop(changed(queue("orders"), "spec.autoDelete", False))).startswith("No changes")


def test_failed_preview_does_not_report_the_resources_that_it_lacks() -> None:
    assert compare(shop(), shop(without=["parked"]), Message("", "failed")).startswith("No changes")


@pytest.mark.parametrize(
    ("old", "new", "series", "is_undecided"),
    [
        ("4.2.9", "4.3.7", "4.3", False),
        ("4.2.9", "4.4.2", "4.4", False),
        ("latest", "4.3.7", "4.3", False),
        ("4.2.9", "latest", "4.3 and 4.4", True),
        ("4.2.9", "5.0.0", "4.4", True),
    ],
)
def test_upgrade_names_what_the_new_series_would_refuse(old: str, new: str, series: str, is_undecided: bool) -> None:
    unchanged = binding("events", "orders", "#.a.#.b.#")
    after = shop(broker(f"rabbitmq:{new}"), unchanged)
    text = compare(shop(broker(f"rabbitmq:{old}"), unchanged), after)
    assert text.startswith("Review carefully")
    assert f"Binding events->orders: on RabbitMQ {series}, the key is" in text
    assert ("Undecided" in text) == is_undecided
    assert compare(after, (*after, queue("unrelated", "classic"))).startswith("No changes")


def test_upgrade_of_a_sound_topology_adds_nothing() -> None:
    assert compare(shop(broker("rabbitmq:4.2.9")), shop(broker("rabbitmq:4.3.7"))).startswith("No changes")
