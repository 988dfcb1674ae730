"""Tests which namespaces a broker allows. tests/cluster/test_allowed_namespaces.py runs the real operator."""

import asyncio
from dataclasses import dataclass
from unittest.mock import AsyncMock

import pulumi
import pytest
from eco2 import RabbitMQ
from google.protobuf.struct_pb2 import Struct

from infra.library.engine.errors import SettingsError
from infra.library.kubernetes.api import ClusterReadError
from infra.library.kubernetes.live import LiveCluster
from infra.library.rabbitmq import allowed_namespaces
from infra.library.rabbitmq.allowed_namespaces import ANNOTATION
from tests.common.recording import record


def deployed_broker(allowed):
    return {"metadata": {"name": "mq", "namespace": "mq", "annotations": {ANNOTATION: allowed}}}


@dataclass(frozen=True, kw_only=True)
class ClusterWithBroker(LiveCluster):
    """It has users of the broker in the namespaces blog and wiki, and one of another broker."""

    allowed: str

    async def get(self, resource, name, namespace=""):
        return deployed_broker(self.allowed)

    async def list_objects(self, resource, namespace, fields=""):
        brokers = {"blog": "mq", "wiki": "mq", "elsewhere": "other"} if resource.startswith("User.") else {}
        return [
            {"metadata": {"namespace": home}, "spec": {"rabbitmqClusterReference": {"name": name, "namespace": "mq"}}}
            for home, name in brokers.items()
        ]


class UnreadableCluster(LiveCluster):
    async def get(self, *_):
        raise ClusterReadError("forbidden")

    list_objects = get


def use_cluster(monkeypatch, cluster):
    monkeypatch.setattr(LiveCluster, "from_provider", AsyncMock(return_value=cluster))


def admit_shop(broker):
    broker.admit("shop", "shop", [])


def record_allowed(declare_clients, **arguments):
    stack = record(lambda: declare_clients(RabbitMQ("mq", install_operators=False, **arguments)))
    return stack.one("RabbitmqCluster", "mq").metadata["annotations"][ANNOTATION]


def test_broker_without_apps_allows_no_other_namespace():
    assert record_allowed(lambda broker: broker.admit("own", "mq", [])) == ""


def test_namespace_can_be_an_output():
    assert record_allowed(lambda broker: broker.admit("shop", pulumi.Output.from_input("shop"), [])) == "shop"


def test_users_unit_test_can_wait_for_a_client_of_the_broker():
    def export_client(broker):
        admit_shop(broker)
        client = pulumi.CustomResource("test:index:Client", "shop", {}, pulumi.ResourceOptions(depends_on=[broker]))
        pulumi.export("client", client.urn)

    assert record_allowed(export_client) == "shop"


def test_preview_refuses_a_namespace_that_never_resolves(monkeypatch):
    monkeypatch.setattr(allowed_namespaces, "USUAL_SECONDS", 0.1)
    monkeypatch.setattr(allowed_namespaces, "PREVIEW_SECONDS", 0.1)
    monkeypatch.setattr(pulumi.runtime, "is_dry_run", lambda: True)
    with pytest.raises(SettingsError, match="namespace of shop, but that Output seems to wait for the broker"):
        record_allowed(lambda broker: broker.admit("shop", pulumi.Output.from_input(asyncio.Future()), []))


def test_all_namespaces_can_be_allowed_on_purpose():
    assert record_allowed(admit_shop, allowed_namespaces=["*"]) == "*"


@pytest.mark.parametrize(("deployed", "expected"), [("*", "blog,shop,wiki"), ("blog,empty", "blog,shop"), ("", "shop")])
def test_allowed_namespace_stays_while_it_has_objects(monkeypatch, deployed, expected):
    use_cluster(monkeypatch, ClusterWithBroker(allowed=deployed))
    assert record_allowed(admit_shop) == expected


def test_unreadable_cluster_removes_no_namespace_and_says_so(monkeypatch):
    warnings = []
    state = Struct()
    state["urn"] = {"type": "kubernetes:rabbitmq.com/v1beta1:RabbitmqCluster", "outputs": deployed_broker("blog")}
    use_cluster(monkeypatch, UnreadableCluster())
    monkeypatch.setattr(allowed_namespaces, "read_state", AsyncMock(return_value=state))
    monkeypatch.setattr(pulumi.log, "warn", warnings.append)
    assert record_allowed(admit_shop) == "blog,shop"
    assert "it still allows blog: forbidden" in str(warnings)


def test_existing_broker_must_allow_the_client(monkeypatch):
    def program():
        admit_shop(RabbitMQ.existing("mq", namespace="mq"))

    for allowed in ("*", "blog,shop"):
        use_cluster(monkeypatch, ClusterWithBroker(allowed=allowed))
        record(program)
    use_cluster(monkeypatch, ClusterWithBroker(allowed="blog"))
    with pytest.raises(SettingsError, match="mq/mq does not allow the namespace 'shop'"):
        record(program)
