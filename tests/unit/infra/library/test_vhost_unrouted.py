"""Tests which exchanges of a Vhost keep unrouted messages, and that no check mistakes their queue for a route."""

import re
from collections.abc import Callable
from dataclasses import replace

import pulumi
import pytest
from eco2 import Exchange, Policy, Queue, RabbitMQ, Vhost

from eco2._cli.dead_letters.vhosts import list_vhosts
from eco2._cli.preview.report import Section
from infra.library.engine.errors import SettingsError
from tests.common.cli.steps import compare_stacks
from tests.common.infra.vhost import own_broker, shop, specs
from tests.common.policies.pack import as_stack
from tests.common.policies.topologies import analyze
from tests.common.recording import Recording, record
from tests.common.stacks import ROOT

ORDERS = Exchange(name="orders")
OFF = replace(ORDERS, keep_unrouted=False)
INVOICES = Queue(name="invoices", bindings={"orders": ["paid", "refunded"]})
KEPT = "eco2.unrouted.orders"
OWN_ALTERNATE = {"alternate-exchange": "to.invoices"}


def orders(exchange: Exchange = ORDERS, *queues: Queue, **arguments) -> Vhost:
    return shop(*(queues or [INVOICES]), exchanges=[exchange], **arguments)


def exchange_policy(definition: dict, pattern: pulumi.Input[str] = "^ord") -> Policy:
    return Policy(name="own", pattern=pattern, apply_to="exchanges", definition=definition)


def failing_to(exchange: pulumi.Input[str], **options) -> Queue:
    return Queue(name="jobs", policy={"dead-letter-exchange": exchange, "dead-letter-routing-key": "paid"}, **options)


def list_kept(stack: Recording) -> list[str]:
    return [name for name in specs(stack, "Queue") if name.startswith("eco2.")]


@pytest.fixture
def warnings(monkeypatch: pytest.MonkeyPatch) -> list[str]:
    logged: list[str] = []
    monkeypatch.setattr(pulumi.log, "warn", lambda text, *_, **__: logged.append(text))
    return logged


def compare(before: Callable[[], object], after: Callable[[], object]) -> dict[Section, str]:
    report = compare_stacks(*(as_stack(record(program)).resources for program in (before, after)))
    return {section: str(entries) for section, entries in report.entries.items()}


def test_keeping_only_adds_objects(warnings: list[str]) -> None:
    before, after = ([item.inputs for item in record(lambda it=it: orders(it)).resources] for it in (OFF, ORDERS))
    assert all(inputs in after for inputs in before)
    added = sorted(inputs["kind"] for inputs in after if inputs not in before)
    assert added == ["Binding", "Exchange", "Policy", "Policy", "Queue"]
    assert warnings == []


def test_policy_waits_for_its_exchange_and_its_route() -> None:
    stack = record(orders)
    [policy] = (item for item in stack.of_kind("Policy") if item.spec["name"] == KEPT)
    needed = {
        (item.inputs.get("kind"), item.spec.get("name") or item.spec.get("source"))
        for item in stack.dependencies_of(policy)
    }
    assert needed >= {("Exchange", "orders"), ("Exchange", KEPT), ("Queue", KEPT), ("Binding", KEPT)}


UNCHANGED = {
    "turned off": lambda: orders(OFF),
    "topic": lambda: orders(replace(ORDERS, type="topic")),
    "existing": lambda: orders(replace(ORDERS, existing=True)),
    "alternate by argument": lambda: orders(replace(ORDERS, arguments=OWN_ALTERNATE)),
    "alternate by policy": lambda: orders(policies=[exchange_policy(OWN_ALTERNATE)]),
    "alternate as an Output": lambda: orders(
        policies=[exchange_policy({"alternate-exchange": pulumi.Output.from_input("to.invoices")})]
    ),
    "definitions file": lambda: Vhost.from_definitions(
        "old", ROOT / "tests/data/definitions.json", broker=RabbitMQ.existing("mq", namespace="mq")
    ),
}


@pytest.mark.parametrize("case", UNCHANGED)
def test_exchange_stays_as_it_is(case: str) -> None:
    assert list_kept(record(UNCHANGED[case])) == []


def test_exchange_keeps_its_queue_when_it_also_gets_dead_letters(warnings: list[str]) -> None:
    assert list_kept(record(lambda: orders(ORDERS, INVOICES, failing_to("orders")))) == [KEPT]
    assert warnings == []


def test_keep_unrouted_must_be_a_bool() -> None:
    with pytest.raises(SettingsError, match="keep_unrouted of the exchange 'orders'"):
        record(lambda: orders(replace(ORDERS, keep_unrouted="no")))


def test_other_policy_for_the_exchange_warns_until_it_names_the_queue(warnings: list[str]) -> None:
    federation = {"federation-upstream-set": "all"}
    record(lambda: orders(policies=[exchange_policy(federation)]))
    [warning] = warnings
    assert "'orders' drops the messages that match no binding" in warning
    assert f"alternate-exchange={KEPT!r}" in warning

    stack = record(lambda: orders(policies=[exchange_policy(federation | {"alternate-exchange": KEPT})]))
    assert (list_kept(stack), warnings) == ([KEPT], [warning])
    assert [line for line in analyze(as_stack(stack).resources) if "needs the plugin" not in line] == []


def test_alternate_exchange_of_another_component_is_no_conflict(warnings: list[str]) -> None:
    def program() -> None:
        broker = RabbitMQ.existing("mq", namespace="mq")
        orders(broker=broker)
        Vhost("other", broker=broker, vhost="shop", policies=[exchange_policy(OWN_ALTERNATE, "^orders$")])

    assert analyze(as_stack(record(program)).resources) == warnings == []


@pytest.mark.parametrize(("first", "second"), [(ORDERS, OFF), (OFF, ORDERS)])
def test_components_that_share_an_exchange_must_agree(first: Exchange, second: Exchange) -> None:
    def program() -> None:
        broker = RabbitMQ.existing("mq", namespace="mq")
        orders(first, broker=broker)
        orders(second, name="other", vhost="shop", broker=broker)

    with pytest.raises(SettingsError, match=r"'orders' with different settings.*keep_unrouted=False to both"):
        record(program)


def test_exchange_of_a_file_can_also_be_declared_in_python(tmp_path) -> None:
    file = tmp_path / "definitions.json"
    file.write_text('{"exchanges": [{"name": "orders", "type": "direct"}]}')

    def program() -> None:
        broker = RabbitMQ.existing("mq", namespace="mq")
        Vhost.from_definitions("old", file, broker=broker, vhost="shop")
        orders(broker=broker)

    assert list_kept(record(program)) == [KEPT]


def test_components_that_share_an_exchange_share_its_queue() -> None:
    def program() -> None:
        broker = RabbitMQ.existing("mq", namespace="mq")
        orders(broker=broker)
        orders(ORDERS, replace(INVOICES, name="mails"), name="other", vhost="shop", broker=broker)

    assert [item.spec["name"] for item in record(program).of_kind("Queue")].count(KEPT) == 1


def test_long_names_get_queues_that_lead_back_to_their_exchanges() -> None:
    names = ["가" * 84 + ending for ending in "ab"]
    stack = record(lambda: shop(Queue(name="a", defaults=False), exchanges=[Exchange(name=name) for name in names]))
    [vhost] = list_vhosts([item.inputs for item in stack.of_kind("Binding")])
    assert sorted(vhost.unrouted.values()) == names
    assert vhost.owners == sorted(list_kept(stack))


def test_alert_watches_a_vhost_that_has_only_an_exchange() -> None:
    stack = record(lambda: Vhost("shop", broker=own_broker("4.3.8"), exchanges=[ORDERS]))
    [group] = next(item.spec["groups"] for item in stack.of_kind("PrometheusRule") if "VhostDead" in str(item.spec))
    [alert] = (rule for rule in group["rules"] if rule["alert"] == "VhostDeadLetters")
    assert KEPT in alert["expr"].replace("\\", "")
    endpoints = (page for item in stack.of_kind("ServiceMonitor") for page in item.spec["endpoints"])
    [page] = (page for page in endpoints if page.get("params", {}).get("vhost") == ["shop"])
    assert re.fullmatch(page["metricRelabelings"][0]["regex"], KEPT)


@pytest.mark.parametrize(("entry", "lifted"), [("orders", {"orders", KEPT}), (KEPT, {KEPT})])
def test_queue_loses_its_protection_alone_or_with_its_exchange(entry: str, lifted: set[str]) -> None:
    stack = record(orders, {"eco2:unprotect": entry})
    resources = [*stack.of_kind("Queue"), *stack.of_kind("Exchange")]
    assert {item.spec["name"] for item in resources if not item.protected} == lifted
    assert not any(item.protected for item in resources if item.spec["name"] in lifted)


def test_dead_letter_that_matches_no_binding_is_still_refused() -> None:
    queues = (Queue(name="invoices", bindings={"orders": ["refunded"]}), failing_to("orders", type="classic"))
    with pytest.raises(SettingsError, match="goes to orders with the key paid, which matches no binding"):
        record(lambda: orders(ORDERS, *queues))


@pytest.mark.parametrize("queue", [INVOICES, Queue(name="invoices")])
def test_policy_pack_reports_the_same_with_and_without_the_queue(queue: Queue) -> None:
    before, after = (analyze(as_stack(record(lambda it=it: orders(it, queue))).resources) for it in (OFF, ORDERS))
    assert before == after
    assert any("orders has no binding" in line for line in after) == (not queue.bindings)


def test_report_of_turning_it_on_has_no_risk_and_turning_it_off_has() -> None:
    assert compare(lambda: orders(OFF), orders).keys().isdisjoint({Section.SAFEGUARDS, Section.DATA_LOSS})
    report = compare(orders, lambda: orders(OFF))
    assert "orders drops a message that matches no binding" in report[Section.SAFEGUARDS]
    assert KEPT in report[Section.DATA_LOSS]


def test_report_of_a_removed_binding_names_the_queue() -> None:
    report = compare(orders, lambda: orders(ORDERS, replace(INVOICES, bindings={"orders": ["paid"]})))
    assert f"refunded from orders. No other declared queue receives them, except {KEPT}" in report[Section.ROUTES]


def test_diagram_shows_where_unrouted_messages_go() -> None:
    diagrams = []
    record(lambda: diagrams.append(orders().diagram))
    assert 'e_orders -.->|"unroutable"| e_eco2_unrouted_orders' in diagrams[0]
