"""Tests that ``Topology`` and ``User`` map every valid RabbitMQ name to a distinct Kubernetes object."""

import base64
import re
from typing import Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from infra.library.engine.errors import SettingsError
from infra.library.kubernetes.names import unique_name
from infra.library.rabbitmq.definitions import Binding, Definitions, Exchange, Policy, Queue, Rights, any_of, exactly
from infra.library.rabbitmq.topology import Topology, TopologyArgs
from infra.library.rabbitmq.users import User, UserArgs
from tests.common.recording import Recording, record

BROKER = {"name": "mq", "namespace": "mq"}
LABEL = re.compile(r"[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?")
UNUSUAL_NAMES = ("Emails", "emails", "high_priority", "high-priority", "high.priority", "메일", "-", "q" * 255)


def topology(definitions: Definitions, name: str = "topology", **arguments: Any) -> None:
    Topology(name, TopologyArgs(namespace="apps", cluster=BROKER, definitions=definitions, **arguments))


def with_queues(*names: str, vhost: str = "shop") -> Definitions:
    return Definitions(
        vhost=vhost,
        exchanges=[Exchange(name="Tasks", type="topic")],
        queues=[Queue(name=name) for name in names],
        bindings=[Binding(exchange="Tasks", queue=name, routing_key=key) for name in names for key in ("a.#", "a.*")],
        policies=[Policy(name=name, pattern=exactly(name), definition={"delivery-limit": 3}) for name in names],
    )


def names(stack: Recording, kind: str) -> dict[str, str]:
    return {resource.spec["name"]: resource.metadata["name"] for resource in stack.of_kind(kind)}


def test_every_queue_name_maps_to_unique_valid_object() -> None:
    stack = record(lambda: topology(with_queues(*UNUSUAL_NAMES, vhost="My Shop/1")))
    assert names(stack, "Queue").keys() == names(stack, "Policy").keys() == set(UNUSUAL_NAMES)
    assert len(stack.of_kind("Binding")) == 2 * len(UNUSUAL_NAMES)
    for resource in (resource for resource in stack.resources if resource.type.startswith("kubernetes:")):
        assert LABEL.fullmatch(resource.metadata["name"])
        assert LABEL.fullmatch(resource.metadata["labels"]["app.kubernetes.io/name"])
        assert resource.spec.get("vhost", resource.spec.get("name")) == "My Shop/1"
    assert stack.of_kind("Exchange")[0].spec["type"] == "topic"


def test_queue_object_name_is_stable() -> None:
    """Renaming the object would delete the queue in every deployed stack."""
    alone, among = (
        record(lambda queues=queues: topology(with_queues(*queues))) for queues in (["Emails"], UNUSUAL_NAMES)
    )
    assert names(alone, "Queue")["Emails"] == names(among, "Queue")["Emails"] == "shop-emails-83e57d703b"
    assert alone.of_kind("Queue")[0].name == "topology-queue-shop-emails-83e57d703b"


@settings(max_examples=200, derandomize=True, deadline=None)
@given(st.lists(st.lists(st.text("aA-_.1é", max_size=70), min_size=1, max_size=4).map(tuple), unique=True))
def test_generated_names_are_unique_and_valid(several: list[tuple[str, ...]]) -> None:
    found = {unique_name(*parts) for parts in several}
    assert len(found) == len(several)
    assert all(map(LABEL.fullmatch, found))


def test_two_vhosts_with_the_same_queues_share_a_namespace() -> None:
    stack = record(lambda: [topology(with_queues("celery", vhost=vhost), vhost) for vhost in ("shop", "blog")])
    assert len({resource.metadata["name"] for resource in stack.of_kind("Queue")}) == 2


def test_valid_short_names_are_kept() -> None:
    definitions = Definitions(vhost="shop", queues=[Queue(name=name) for name in ("high_priority", "toDo", "Emails")])
    found = names(record(lambda: topology(definitions, qualified_names=False)), "Queue")
    assert found == {"high_priority": "high-priority", "toDo": "to-o", "Emails": "shop-emails-83e57d703b"}


def test_short_name_collision_is_rejected() -> None:
    definitions = Definitions(vhost="shop", queues=[Queue(name="high_priority"), Queue(name="high-priority")])
    with pytest.raises(SettingsError, match="'high-priority' and 'high_priority' would both be the object"):
        record(lambda: topology(definitions, qualified_names=False))


@pytest.mark.parametrize(
    ("definitions", "message"),
    [
        (with_queues("a", "a"), "The queue 'a' is in the definitions twice"),
        (with_queues(""), "The queue '' needs a name of 1 to 255 bytes"),
        (with_queues("é" * 128), "needs a name of 1 to 255 bytes"),
        (with_queues("a", vhost=""), "The vhost '' needs a name"),
        (with_queues("amq.mine"), "RabbitMQ reserves the prefix"),
        (Definitions(vhost="v", bindings=[Binding(exchange="x", queue="q")]), "A binding names the exchange 'x'"),
    ],
)
def test_invalid_definitions_are_rejected(definitions: Definitions, message: str) -> None:
    with pytest.raises(SettingsError, match=message):
        record(lambda: topology(definitions))


def user(name: str = "shop.worker", **arguments: Any) -> Recording:
    permissions = Rights(name=name, namespace="apps", read=any_of(["a.b"], ["reply\\.[0-9]+"]))
    return record(lambda: User("user", UserArgs(service=permissions, cluster=BROKER, vhost="shop", **arguments)))


def login(stack: Recording) -> dict[str, str]:
    (secret,) = stack.of_kind("Secret")
    return {key: base64.b64decode(value).decode() for key, value in secret.inputs["data"].items()}


def test_user_has_namespaced_login_and_exact_permissions() -> None:
    stack = user()
    assert login(stack) == {"username": "apps.shop.worker"}
    permissions = stack.one("Permission", "shop.worker", "apps").spec["permissions"]
    assert (permissions["configure"], permissions["write"]) == ("^$", "^$")
    assert [name for name in ("a.b", "axb", "a.b.c", "reply.1") if re.search(permissions["read"], name)] == [
        "a.b",
        "reply.1",
    ]


def test_password_change_replaces_user_and_permission() -> None:
    first, second = (user(password=text) for text in ("first" * 8, "second" * 8))
    assert login(first)["password"] == "first" * 8
    assert "data" in {path.partition(".")[0] for path in first.of_kind("Secret")[0].secrets}
    for kind in ("User", "Permission"):
        (before,), (after,) = first.of_kind(kind), second.of_kind(kind)
        assert 'metadata.annotations["eco2.dev/credentials"]' in before.replaced_on
        assert len({resource.metadata["annotations"]["eco2.dev/credentials"] for resource in (before, after)}) == 2


@pytest.mark.parametrize("name", ["Worker", "a_b", "a.", "a-", "", "u" * 237])
def test_invalid_user_name_is_rejected(name: str) -> None:
    with pytest.raises(SettingsError, match="needs a name that Kubernetes accepts"):
        user(name)


@pytest.mark.parametrize("qualified_names", [True, False])
def test_similar_bindings_get_separate_objects_that_wait_for_the_vhost(qualified_names: bool) -> None:
    bindings = [
        *(Binding(exchange="amq.topic", to_exchange=name) for name in ("amq.direct", "amq.fanout")),
        *(Binding(exchange="amq.headers", queue="a", arguments={"size": size}) for size in (1, 2)),
    ]
    definitions = Definitions(vhost="shop", queues=[Queue(name="a")], bindings=bindings)
    stack = record(lambda: topology(definitions, qualified_names=qualified_names))
    assert len({binding.metadata["name"] for binding in stack.of_kind("Binding")}) == len(bindings)
    [vhost] = stack.of_kind("Vhost")
    assert all(vhost in stack.dependencies_of(binding) for binding in stack.of_kind("Binding"))
