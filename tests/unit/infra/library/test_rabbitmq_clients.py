"""Tests the logins and permissions of a broker's clients."""

import re
from base64 import b64decode

import pulumi
import pytest
from eco2 import Binding, Exchange, Queue, RabbitMQ, Vhost

from infra.library.engine.errors import SettingsError
from infra.library.rabbitmq.definitions import Rights
from infra.library.rabbitmq.operators import ClusterReference
from infra.library.rabbitmq.users import User, UserArgs
from tests.common.recording import RecordedResource, Recording, record

TEMPORARY = {f"amq.gen-{'A' * 22}", f"spring.gen-{'-' * 22}", f"amq_{'f' * 32}"}
NAMES = {"jobs", "jobs2", "retry.jobs", "events", "audit", "amq.default", "amq.gen-own", *TEMPORARY}
CLIENTS = {
    # Each has its arguments, and the names that it may configure, write and read.
    "consumer": ({"consumes": ["jobs"], "egress_policy": True}, set(), set(), {"jobs"}),
    "caller": ({"publishes": ["events"], "temporary_queues": True}, TEMPORARY, {"events"}, TEMPORARY),
    "server": ({"consumes": ["jobs"], "replies": True}, set(), {"amq.default"}, {"jobs"}),
    "listener": ({"subscribes": ["events"]}, TEMPORARY, TEMPORARY, {"events", *TEMPORARY}),
    "declarer": ({"consumes": ["jobs"], "declares": ["jobs"]}, {"jobs"}, {"jobs"}, {"jobs", "events", "audit"}),
}


def declare_shop() -> Vhost:
    return Vhost(
        "shop",
        vhost="store",
        broker=RabbitMQ.existing("mq", namespace="brokers", network_policies=True),
        exchanges=[Exchange(name="events"), Exchange(name="audit")],
        queues=[Queue(name="jobs", defaults=False, bindings={"events": ["job"]})],
        bindings=[Binding(exchange="audit", queue="jobs")],
    )


@pytest.fixture(scope="module")
def clients() -> Recording:
    def program() -> None:
        shop = declare_shop()
        for name, (arguments, *_) in CLIENTS.items():
            client = shop.client(name, namespace="apps", pods={"app": name}, **arguments)
            pulumi.export(name, {item.name: item.value or vars(item.value_from.secret_key_ref) for item in client.env})

    return record(program)


def decode(secret: RecordedResource) -> dict[str, str]:
    return {key: b64decode(value).decode() for key, value in secret.inputs["data"].items()}


@pytest.mark.parametrize("client", CLIENTS)
def test_client_gets_only_the_permissions_that_it_needs(clients: Recording, client: str) -> None:
    spec = clients.one("Permission", f"shop.{client}", "brokers").spec
    patterns = (spec["permissions"][operation] for operation in ("configure", "write", "read"))
    assert tuple({name for name in NAMES if re.search(pattern, name)} for pattern in patterns) == CLIENTS[client][1:]
    assert spec["vhost"] == "store"
    assert "tags" not in clients.one("User", f"shop.{client}").spec


def test_client_secret_has_the_login_that_the_operator_imports(clients: Recording) -> None:
    login = decode(clients.one("Secret", "shop.consumer-user", "brokers"))
    assert decode(clients.one("Secret", "shop.consumer", "apps")) == {
        "RABBITMQ_URL": f"amqp://{login['username']}:{login['password']}@mq.brokers.svc:5672/store",
        "RABBITMQ_HOST": "mq.brokers.svc",
        "RABBITMQ_PORT": "5672",
        "RABBITMQ_VHOST": "store",
        "RABBITMQ_USERNAME": login["username"],
        "RABBITMQ_PASSWORD": login["password"],
        "RABBITMQ_CA": "",
    }
    assert clients.one("Secret", "shop.consumer.password").keeps == {"data"}, "each update would change the password"


def test_client_variables_refer_to_the_secret_and_change_with_it(clients: Recording) -> None:
    variables = dict(clients.outputs["consumer"])
    assert variables.pop("RABBITMQ_REVISION") != clients.outputs["caller"]["RABBITMQ_REVISION"]
    keys = clients.one("Secret", "shop.consumer").inputs["data"]
    assert variables == {key: {"name": "shop.consumer", "key": key} for key in keys}


def test_client_waits_for_policies_that_allow_only_amqp_and_dns(clients: Recording) -> None:
    needed = clients.dependencies_of(clients.one("Secret", "shop.consumer"))
    policies = {item.metadata["namespace"]: item.spec for item in clients.of_kind("NetworkPolicy") if item in needed}
    [ingress] = policies["brokers"]["ingress"]
    assert ingress["ports"] == [{"protocol": "TCP", "port": 5672}]
    assert ingress["from"][0]["podSelector"] == policies["apps"]["podSelector"] == {"matchLabels": {"app": "consumer"}}
    assert {port["port"] for rule in policies["apps"]["egress"] for port in rule["ports"]} == {53, 5672}


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        ({"name": "first"}, "has a client 'first' already"),
        ({"name": "c" * 32}, "at most 31"),
        ({"namespace": "My Apps"}, "A client's namespace"),
        ({"pods": "app=shop"}, "A client's pods"),
        ({"publishes": []}, "needs consumes, publishes or subscribes"),
        ({"temporary_queues": "false"}, "temporary_queues"),
    ],
)
def test_invalid_client_is_refused(arguments, message) -> None:
    def program() -> None:
        shop = Vhost("shop", broker=RabbitMQ.existing("mq", namespace="mq"))
        valid = {"namespace": "apps", "pods": {}, "publishes": ["amq.topic"]}
        shop.client("first", **valid)
        shop.client(**{"name": "second", **valid, **arguments})

    with pytest.raises(SettingsError, match=message):
        record(program)


def record_user(operator: tuple[int, int], **arguments) -> Recording:
    def program() -> None:
        broker = ClusterReference("mq", "mq", operator)
        rights = Rights(name="worker", namespace="apps")
        user = User("worker", UserArgs(service=rights, cluster=broker, vhost="shop", **arguments))
        pulumi.export("secret", user.secret_name)
        pulumi.export("identity", user.identity)

    return record(program)


@pytest.mark.parametrize(
    ("operator", "secret", "keys"),
    [((1, 19), "worker-user-credentials", {"username"}), ((1, 20), "worker-user", {"username", "password"})],
)
def test_user_login_suits_the_topology_operator(operator, secret, keys) -> None:
    stack = record_user(operator, tags=["monitoring"])
    user = stack.one("User", "worker")
    imported = stack.one("Secret", user.spec["importCredentialsSecret"]["name"], "apps")
    assert (stack.outputs["secret"], decode(imported).keys()) == (secret, keys)
    assert imported.metadata["labels"]["rabbitmq.com/topology-operator"] == "true"
    assert imported.urn in user.depends_on
    assert user.spec["tags"] == ["monitoring"]
    assert user.spec["rabbitmqClusterReference"] == {"name": "mq", "namespace": "mq"}


def test_only_an_operator_downgrade_recreates_the_user() -> None:
    old, new = (record_user(operator).one("User", "worker") for operator in ((1, 19), (1, 20)))
    [added] = new.metadata["annotations"].keys() - old.metadata["annotations"].keys()
    assert (old.replaced_on, new.replaced_on) == ({f'metadata.annotations["{added}"]'}, set())
    assert old.deleted_first


def test_user_identity_follows_a_given_password() -> None:
    first, second = (record_user((1, 20), password=password) for password in ("first", "second"))
    assert decode(first.one("Secret", "worker-user"))["password"] == "first"
    assert first.outputs["identity"] != second.outputs["identity"]
