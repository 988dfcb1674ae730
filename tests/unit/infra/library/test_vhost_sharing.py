"""Tests a Vhost's outside clients, viewers and limits. tests/cluster/test_sharing.py uses them in the lab."""

import json
from dataclasses import replace

import pulumi
import pytest
from eco2 import Cluster, Operators, Queue, RabbitMQ, Vhost

from infra.library.engine.errors import SettingsError
from tests.certificates import Authority
from tests.common.infra.vhost import shop
from tests.common.policies.pack import as_stack, changed, messages, violations_by_rule
from tests.common.recording import RecordingMonitor, record
from tests.common.stacks import PINNED

OFFICE = {"addresses": ["10.20.0.0/16"], "consumes": ["invoices"]}
LIMITS = {"max-connections": 20, "max-queues": 5}


@pytest.fixture(scope="module")
def ca(tmp_path_factory) -> str:
    return Authority.create(tmp_path_factory.mktemp("sharing") / "ca").certificate.read_text()


def existing(operator="1.20.1", **arguments) -> RabbitMQ:
    cluster = Cluster(operators=Operators(topology_version=operator))
    return RabbitMQ.existing("mq", namespace="mq", cluster=cluster, **arguments)


class Balanced(RecordingMonitor):
    def RegisterResource(self, request):
        response = super().RegisterResource(request)
        if request.type.endswith(":Service"):
            response.object.update({"status": {"loadBalancer": {"ingress": [{"hostname": "lb.example"}]}}})
        return response


@pytest.fixture(scope="module")
def shared(ca):
    def program() -> None:
        broker = RabbitMQ("mq", cluster=PINNED, tls_secret="tls", tls_ca=ca)
        first = shop(broker=broker)
        first.viewer("support")
        pulumi.export("url", first.client("office", **OFFICE).url)
        ranges = [" 10.9.8.7", pulumi.Output.from_input("10.20.0.0/16")]
        shop(name="mail", broker=broker).client("depot", addresses=ranges, consumes=["invoices"])

    return record(program, create_monitor=Balanced)


def test_outside_clients_share_one_load_balancer_for_amqp(shared) -> None:
    [service] = [service for service in shared.of_kind("Service") if service.spec.get("type") == "LoadBalancer"]
    assert service.spec["loadBalancerSourceRanges"] == ["10.20.0.0/16", "10.9.8.7/32"]
    assert [port["targetPort"] for port in service.spec["ports"]] == [5671]
    assert shared.outputs["url"].startswith("amqps://mq.shop.office:")
    assert shared.outputs["url"].endswith("@lb.example:5671/shop")


def test_network_policies_open_only_amqp_to_the_ranges(shared) -> None:
    opened = {
        (peer["ipBlock"]["cidr"], port["port"])
        for policy in shared.of_kind("NetworkPolicy")
        for rule in policy.spec.get("ingress", ())
        for peer in rule["from"]
        for port in rule["ports"]
        if "ipBlock" in peer
    }
    assert opened == {("10.20.0.0/16", 5671), ("10.9.8.7/32", 5671)}


def test_outside_clients_and_viewers_pass_the_policies(shared) -> None:
    assert violations_by_rule(as_stack(shared), "library") == {}
    assert "require-tls" not in violations_by_rule(as_stack(shared), "library", "advisory")


@pytest.mark.parametrize(
    ("path", "value"),
    [
        ("spec.ports", [{"port": 5671}, {"port": 15672}]),
        ("spec.ports", [{"port": 5671, "targetPort": 15692}]),
        ("spec.loadBalancerSourceRanges", []),
        ("spec.loadBalancerSourceRanges", ["0.0.0.0/1", "128.0.0.0/1"]),
        ("metadata.annotations", {"networking.gke.io/load-balancer-type": "Internal"}),
        ("spec.type", "NodePort"),
    ],
)
def test_policies_refuse_a_wider_service_for_the_broker(shared, path, value) -> None:
    [service] = [item for item in as_stack(shared).resources_of_kind("Service") if item.object_name == "mq-amqps"]
    assert messages("forbid-public-services", changed(service, path, value))


def test_stacks_on_an_existing_broker_get_separate_load_balancers(ca) -> None:
    stacks = (record(lambda: shop(broker=existing(tls_ca=ca)).client("a", **OFFICE), stack=name) for name in "ab")
    assert len({service.metadata["name"] for stack in stacks for service in stack.of_kind("Service")}) == 2


@pytest.mark.parametrize(
    ("arguments", "expected"),
    [
        ({}, "needs namespace and pods.* addresses="),
        ({"addresses": []}, "does not restrict.* addresses="),
        ({"addresses": ["0.0.0.0/0"]}, "does not restrict"),
        ({"addresses": "10.20.0.0/16"}, "must be a list"),
        ({"addresses": ["10.20.0.1/16"]}, "host bits"),
        ({"addresses": ["2001:db8::/32"]}, "IPv4 ranges"),
        ({"addresses": ["10.20.0.0/16"], "pods": {}}, "Remove namespace, pods"),
    ],
)
def test_client_without_usable_ranges_is_refused(ca, arguments, expected) -> None:
    with pytest.raises(SettingsError, match=expected):
        record(lambda: shop(broker=existing(tls_ca=ca)).client("a", consumes=["invoices"], **arguments))


@pytest.mark.parametrize(
    ("broker", "expected"),
    [
        (lambda: RabbitMQ("mq", cluster=PINNED), "Pass tls_secret and tls_ca"),
        (existing, "Pass tls_ca to RabbitMQ.existing"),
        (lambda: existing(tls_ca=pulumi.Output.from_input("")), "Pass tls_ca to RabbitMQ.existing"),
    ],
)
def test_outside_client_without_tls_is_refused(broker, expected) -> None:
    with pytest.raises(SettingsError, match=expected):
        record(lambda: shop(broker=broker()).client("a", **OFFICE))


def test_viewer_cannot_take_the_name_of_a_client() -> None:
    def program() -> None:
        component = shop()
        component.client("a", namespace="billing", pods={}, consumes=["invoices"])
        component.viewer("a")

    with pytest.raises(SettingsError, match="has a client 'a' already"):
        record(program)


def test_every_component_of_a_vhost_declares_its_limits() -> None:
    def program() -> None:
        broker = existing()
        Vhost("first", broker=broker, vhost="shop")
        Vhost("second", broker=broker, vhost="shop", max_connections=0, max_queues=9)
        Vhost("other", broker=broker)

    found = [(vhost.spec["name"], vhost.spec.get("limits")) for vhost in record(program).of_kind("Vhost")]
    assert sorted(found, key=str) == [("other", None), *[("shop", {"connections": 0, "queues": 9})] * 2]


def test_conflicting_limits_are_refused() -> None:
    with pytest.raises(SettingsError, match="connections is 1 and 2"):
        record(lambda: [Vhost(f"c{n}", broker=existing(), vhost="shop", max_connections=n) for n in (1, 2)])


@pytest.mark.parametrize(
    ("operator", "arguments", "expected"),
    [
        ("1.16.0", {"max_connections": 5}, "need topology operator 1.17"),
        ("", {"max_connections": 5}, "eco2:topologyOperatorVersion"),
        ("1.20.1", {"max_queues": 5, "create_vhost": False}, "creates its vhost"),
        ("1.20.1", {"max_queues": 5, "vhost": "/"}, "creates its vhost"),
        ("1.20.1", {"max_connections": -1}, "whole number from 0"),
        ("1.20.1", {"max_queues": 1}, "to 1 queues, but the program declares 2"),
    ],
)
def test_limit_that_cannot_apply_is_refused(operator, arguments, expected) -> None:
    with pytest.raises(SettingsError, match=expected):
        record(lambda: Vhost("shop", broker=existing(operator), queues=[Queue(name="a")], **arguments))


def test_queue_limit_counts_the_queues_of_all_components() -> None:
    def program() -> None:
        Vhost("shop", broker=existing(), queues=[Queue(name="a")], max_queues=3)
        Vhost("mail", broker=existing(), vhost="shop", create_vhost=False, queues=[Queue(name="b")])

    with pytest.raises(SettingsError, match="shop limits its vhost to 3 queues, but the program declares 4"):
        record(program)


def test_default_operator_refuses_limits_whatever_the_setting_says() -> None:
    cluster = replace(PINNED, operators=replace(PINNED.operators, topology_version="1.20.1"))
    with pytest.raises(SettingsError, match=r"need topology operator 1\.17"):
        record(lambda: Vhost("shop", broker=RabbitMQ("mq", cluster=cluster), max_queues=5))


def limits_parameter(vhost, value):
    return {"component": "vhost-limits", "name": "limits", "vhost": vhost, "value": value}


@pytest.fixture
def adopt(tmp_path, monkeypatch):
    def record_file(document, operator="1.20.1", **arguments):
        file = tmp_path / "definitions.json"
        file.write_text(json.dumps({"vhosts": [{"name": "shop"}, {"name": "other"}]} | document))
        warnings = []
        monkeypatch.setattr(pulumi.log, "warn", lambda message, *_: warnings.append(message))
        stack = record(lambda: Vhost.from_definitions("a", file, broker=existing(operator), vhost="shop", **arguments))
        return [vhost.spec.get("limits") for vhost in stack.of_kind("Vhost")], " ".join(warnings)

    return record_file


@pytest.mark.parametrize(
    ("document", "expected"),
    [
        ({"parameters": [limits_parameter("shop", LIMITS)]}, {"connections": 20, "queues": 5}),
        ({"parameters": [limits_parameter("shop", {"max-connections": -1, "max-queues": 5})]}, {"queues": 5}),
        ({"parameters": [limits_parameter("other", LIMITS)]}, None),
        ({"vhosts": [{"name": "shop", "limits": LIMITS}]}, {"connections": 20, "queues": 5}),
        ({"vhosts": [{"name": "shop", "limits": []}]}, None),
    ],
)
def test_from_definitions_keeps_the_limits_of_its_vhost(adopt, document, expected) -> None:
    limits, warnings = adopt(document)
    assert limits == [expected]
    assert "limits" not in warnings


@pytest.mark.parametrize("arguments", [{"operator": "1.16.0"}, {"create_vhost": False}])
def test_adoption_leaves_out_limits_that_the_operator_cannot_set(adopt, arguments) -> None:
    limits, warnings = adopt({"parameters": [limits_parameter("shop", LIMITS)]}, **arguments)
    assert not any(limits)
    assert "leaves out the vhost's limits" in warnings
