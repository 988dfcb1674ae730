"""Tests that an update never deletes an exchange or a queue that a Vhost still uses."""

from dataclasses import replace
from functools import cache
from unittest.mock import AsyncMock

import pytest
from eco2 import Cluster, Exchange, Operators, Queue, RabbitMQ, Vhost
from pulumi_kubernetes.apiextensions import CustomResource

from infra.library.engine.errors import SettingsError
from infra.library.rabbitmq.deployed import DeployedTopology
from infra.library.rabbitmq.identity import EXISTING_EXCHANGES, Identity, identify, list_needed, name_on_broker
from tests.common.infra.updates import Update, deploy, preview_change
from tests.common.recording import Recording

EVENTS = Exchange(name="events", type="topic")
EXISTING = replace(EVENTS, existing=True)
JOBS = Queue(name="jobs", defaults=False)
REFERENCE = {"rabbitmqClusterReference": {"name": "mq"}}


def declare(name: str, *objects: Exchange | Queue, broker="mq", vhost="/", operator="1.16.0") -> None:
    cluster = Cluster(operators=Operators(topology_version=operator))
    Vhost(
        name,
        broker=RabbitMQ.existing(broker, namespace="mq", cluster=cluster),
        vhost=vhost,
        exchanges=[item for item in objects if isinstance(item, Exchange)],
        queues=[item for item in objects if isinstance(item, Queue)],
    )


def declare_by_hand(kind="Exchange", name="events", **spec) -> None:
    metadata = {"name": "own", "namespace": "mq"}
    CustomResource("own", "rabbitmq.com/v1beta1", kind, metadata=metadata, spec={"name": name, **REFERENCE, **spec})


@cache
def deployed_shop() -> Recording:
    return deploy(lambda: declare("shop", EVENTS, JOBS))


def list_deleted(update: Update) -> set[str]:
    return {resource.spec["name"] for resource in update.deleted}


@pytest.mark.parametrize(
    ("program", "deleted"),
    [
        pytest.param(lambda: declare("shop", EVENTS, JOBS), set(), id="unchanged"),
        pytest.param(lambda: declare("shop", EVENTS), {"jobs"}, id="unused"),
        pytest.param(lambda: declare("mail", EVENTS, JOBS), set(), id="moved"),
        pytest.param(lambda: (declare("mail", EVENTS), declare("shop", EVENTS, JOBS)), set(), id="shared"),
        pytest.param(lambda: declare("mail", EVENTS, JOBS, vhost="mail"), {"events", "jobs"}, id="other vhost"),
        pytest.param(lambda: declare("mail", EVENTS, JOBS, broker="new"), {"events", "jobs"}, id="other broker"),
    ],
)
def test_update_deletes_only_unused_objects(program, deleted, warnings) -> None:
    update = Update(deployed_shop())
    update.run(program)
    assert (list_deleted(update), warnings) == (deleted, [])


def test_unrouted_messages_move_with_their_exchange(warnings) -> None:
    direct = replace(EVENTS, type="direct")
    update = Update(deploy(lambda: declare("shop", direct)))
    update.run(lambda: declare("mail", direct))
    assert (update.deleted, warnings) == ([], [])


def test_new_broker_never_takes_the_name_of_a_deployed_object() -> None:
    def list_names(stack: Recording) -> dict[str, str]:
        return {item.spec["rabbitmqClusterReference"]["name"]: item.metadata["name"] for item in stack.of_kind("Queue")}

    usual = list_names(deployed_shop())["mq"]
    both = Update(deployed_shop()).run(lambda: (declare("new", JOBS, broker="new"), declare("shop", JOBS)))
    assert list_names(both) == {"mq": usual, "new": f"{usual}.new"}
    assert list_names(Update(both).run(lambda: declare("new", JOBS, broker="new"))) == {"new": f"{usual}.new"}


@pytest.mark.parametrize("is_preview", [False, True])
def test_marking_an_own_exchange_as_existing_is_refused(is_preview) -> None:
    with pytest.raises(SettingsError, match=r"delete the exchange 'events' .* in use by the Vhost shop") as refusal:
        Update(deployed_shop(), is_preview).run(lambda: declare("shop", EXISTING, JOBS))
    [exchange] = deployed_shop().of_kind("Exchange")
    assert f"pulumi state delete --force --target-dependents '{exchange.urn}'" in str(refusal.value)


@pytest.mark.parametrize(("kind", "name"), [("Exchange", "events"), ("Queue", "jobs"), ("Vhost", "/")])
def test_dropping_a_hand_written_resource_in_use_is_refused(kind, name) -> None:
    with pytest.raises(SettingsError, match=f"would delete the {kind.lower()} '{name}'"):
        Update(deploy(lambda: declare_by_hand(kind, name))).run(lambda: declare("shop", EXISTING, JOBS))


@pytest.mark.parametrize(
    ("options", "count"),
    [
        ({"exported": {"retainOnDelete": True}}, 0),
        ({"exported": {"deletedWith": "another resource"}}, 1),
        ({"exported": {"outputs": {"metadata": {"uid": "of another backend"}}}}, 1),
        ({"exported": None}, 1),
        ({"is_preview": True}, 1),
    ],
)
def test_uncertain_deletion_only_warns(options, count, warnings) -> None:
    Update(deployed_shop(), **options).run(lambda: declare("mail", EXISTING))
    assert sum("may delete the exchange 'events'" in warning for warning in warnings) == count


def test_dropping_a_protected_queue_is_refused_in_an_update_and_explained_in_a_preview(warnings) -> None:
    with pytest.raises(SettingsError, match="no longer declares jobs"):
        Update(deployed_shop(), exported={"protect": True}).run(lambda: declare("shop", EVENTS))
    Update(deployed_shop(), is_preview=True, exported={"protect": True}).run(lambda: declare("shop", EVENTS))
    assert "eco2 deploy --stack" in str(warnings)


def test_without_an_export_a_dropped_queue_is_refused_only_beside_protected_data(warnings) -> None:
    with pytest.raises(SettingsError, match="may be protected"):
        Update(deployed_shop(), exported=None).run(lambda: declare("shop", EVENTS))
    Update(deployed_shop(), exported=None).run(lambda: declare("shop"))
    assert "Cannot check whether the update removes protected data" in str(warnings)


def test_resource_that_an_alias_has_renamed_is_not_taken_for_deleted(monkeypatch, warnings) -> None:
    """During an update, the engine removes the former URN from the state."""
    deployed = deploy(declare_by_hand)
    states = iter([DeployedTopology.read, AsyncMock(return_value=DeployedTopology())])
    monkeypatch.setattr(DeployedTopology, "read", lambda: next(states)())
    Update(deployed).run(lambda: declare("shop", EXISTING))
    assert (next(states, None), warnings) == (None, [])


def test_exchange_on_another_cluster_may_be_deleted(monkeypatch, warnings) -> None:
    monkeypatch.setattr(DeployedTopology, "is_on_cluster", AsyncMock(return_value=False))
    update = Update(deploy(declare_by_hand))
    update.run(lambda: declare("shop", EXISTING))
    assert (list_deleted(update), warnings) == ({"events"}, [])


def test_without_checkpoints_only_the_deletion_of_a_vhosts_object_is_certain(monkeypatch, warnings) -> None:
    monkeypatch.setenv("PULUMI_SKIP_CHECKPOINTS", "true")
    Update(deploy(declare_by_hand)).run(lambda: declare("shop", EXISTING))
    assert "may delete the exchange 'events'" in str(warnings)
    with pytest.raises(SettingsError, match="would delete"):
        Update(deployed_shop()).run(lambda: declare("shop", EXISTING))


def test_hand_written_exchange_that_stays_gets_no_warning(warnings) -> None:
    preview_change(declare_by_hand, lambda: (declare("shop", EXISTING), declare_by_hand()))
    preview_change(lambda: declare_by_hand(deletionPolicy="retain"), lambda: declare("shop", EXISTING))
    assert warnings == []


def test_deleting_a_dead_letter_exchange_is_refused() -> None:
    queue = replace(JOBS, policy={"dead-letter-exchange": "events"})
    with pytest.raises(SettingsError, match="goes to events, which is not declared"):
        Update(deployed_shop()).run(lambda: declare("shop", queue))


def test_deleting_the_queue_for_dead_letters_is_refused() -> None:
    queue = Queue(name="mails", policy={"dead-letter-exchange": "", "dead-letter-routing-key": "jobs"})
    with pytest.raises(SettingsError, match="would delete the queue 'jobs'"):
        Update(deployed_shop()).run(lambda: declare("shop", queue))


def test_one_object_for_two_brokers_is_refused() -> None:
    """Release 0.4.0 gave the objects of two brokers in one namespace the same name."""
    state = Recording(deployed_shop().by_urn | deploy(lambda: declare("new", JOBS, broker="new")).by_urn)
    with pytest.raises(SettingsError, match="is declared for two brokers"):
        Update(state).run(lambda: (declare("shop", JOBS), declare("new", JOBS, broker="new")))


@pytest.mark.parametrize("components", [("shop", "mail"), ("shop",)])
def test_duplicate_resource_is_retained_and_then_dropped(components, warnings) -> None:
    """Release 0.4.0 gave each component its own resource for a shared exchange."""
    state = Recording(deployed_shop().by_urn | deploy(lambda: declare("mail", EVENTS)).by_urn)
    for retained in ([False, True], [False]):
        update = Update(state)
        state = update.run(lambda: [declare(name, EVENTS) for name in components])
        assert sorted(exchange.retained for exchange in state.of_kind("Exchange")) == retained
        assert "events" not in list_deleted(update)
    assert warnings == []


def test_operator_upgrade_does_not_change_a_transient_queue() -> None:
    queue = replace(JOBS, type="classic", durable=False)
    stack = preview_change(lambda: declare("shop", queue), lambda: declare("shop", queue, operator="1.20.1"))
    assert "durable" not in stack.of_kind("Queue")[0].spec


def test_object_is_identified_by_its_broker_and_vhost() -> None:
    spec = {"name": "jobs", "vhost": "shop", "rabbitmqClusterReference": {"name": "mq", "namespace": "brokers"}}
    queue = {"kind": "Queue", "metadata": {"namespace": "apps"}, "spec": spec}
    assert identify(queue) == Identity("brokers", "mq", "shop", "Queue", "jobs")
    assert identify(queue | {"kind": "Vhost"}).vhost == "jobs"
    assert identify(queue | {"spec": "[secret]"}) is None


def test_binding_is_identified_by_all_of_its_fields() -> None:
    binding = {"source": "a", "destination": "b", "destinationType": "queue", "routingKey": "c", "arguments": {"n": 1}}
    name = name_on_broker("Binding", binding)
    assert name not in {name_on_broker("Binding", binding | {key: "other"}) for key in binding}
    assert name == name_on_broker("Binding", binding | {"arguments": {"n": 1.0}})


@pytest.mark.parametrize(
    ("kind", "spec", "needed"),
    [
        ("Binding", {"source": "a", "destination": "b", "destinationType": "exchange"}, ["Exchange a", "Exchange b"]),
        ("Binding", {"source": "a", "destination": "b", "destinationType": "queue"}, ["Exchange a"]),
        ("Exchange", {"arguments": {"alternate-exchange": "a"}}, ["Exchange a"]),
        ("Queue", {"arguments": {"x-dead-letter-exchange": "a", "x-dead-letter-routing-key": "b"}}, ["Exchange a"]),
        ("Policy", {"definition": {"dead-letter-exchange": "", "dead-letter-routing-key": "b"}}, ["Queue b"]),
    ],
)
def test_object_needs_its_vhost_and_its_routes(kind, spec, needed) -> None:
    metadata = {"annotations": {EXISTING_EXCHANGES: "shared"}}
    _itself, *others = list_needed({"kind": kind, "metadata": metadata, "spec": spec | REFERENCE})
    assert {f"{other.kind} {other.name}" for other in others} == {"Vhost /", "Exchange shared", *needed}
