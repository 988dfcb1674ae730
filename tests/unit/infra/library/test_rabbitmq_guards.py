"""Tests that a preview refuses the changes of a broker or a topology that cannot work, and accepts the others."""

import re
from dataclasses import replace

import pulumi
import pytest
from eco2 import Exchange, Queue, RabbitMQ, Vhost
from pulumi.output import UNKNOWN

from infra.library.engine.errors import SettingsError
from infra.library.kubernetes.changes import Change
from infra.library.rabbitmq.definitions import Definitions
from infra.library.rabbitmq.topology import Topology, TopologyArgs
from tests.common.infra.rabbitmq import declare_broker, deploy_once, preview
from tests.common.infra.updates import preview_change

JOBS = Queue(name="jobs", type="classic")
EVENTS = Exchange(name="events", type="topic")


def declare_topology(queue=JOBS, exchange=EVENTS, vhost="shop", **arguments) -> Topology:
    definitions = Definitions(vhost=vhost, queues=[queue], exchanges=[exchange])
    arguments = {"namespace": "shop", "cluster": {"name": "mq", "namespace": "mq"}, **arguments}
    return Topology("shop", TopologyArgs(definitions=definitions, **arguments))


def declare_vhost(broker="mq", **arguments) -> Vhost:
    return Vhost("shop", broker=RabbitMQ.existing(broker, namespace="mq"), **arguments)


@pytest.mark.parametrize(
    ("changes", "message"),
    [
        ({"replicas": 1}, "replicas of RabbitmqCluster mq/mq cannot change from 3 to 1:"),
        ({"storage": "9000Mi"}, "from 10Gi to 9000Mi: a volume cannot shrink"),
        ({"storage_class": "io2"}, "from gp3 to io2: a volume keeps its class"),
        ({"storage_class": ""}, "from gp3 to the default"),
        ({"image": "rabbitmq:4.1.8"}, "cannot go back from 4.2 to 4.1"),
        ({"namespace": "queues"}, "from mq.mq.svc to mq.queues.svc: its data would be deleted"),
    ],
)
def test_destructive_broker_change_is_refused(changes, message) -> None:
    with pytest.raises(SettingsError, match=re.escape(message)):
        preview(declare_broker, **changes)


@pytest.mark.parametrize(("replicas", "storage"), [(11, "10240Mi"), (3, "1Ti")])
def test_broker_may_grow_and_upgrade(replicas, storage) -> None:
    stack = preview(declare_broker, replicas=replicas, storage=storage, image="rabbitmq:4.3.8")
    spec = stack.one("RabbitmqCluster", "mq").spec
    assert (spec["replicas"], spec["persistence"]["storage"], spec["image"]) == (replicas, storage, "rabbitmq:4.3.8")


def test_refusal_hides_both_values_of_a_secret() -> None:
    with pytest.raises(SettingsError, match=re.escape("from [secret] to [secret]")):
        preview_change(declare_broker, lambda: declare_broker(storage=pulumi.Output.secret("5Gi")))


def test_unknown_size_does_not_hide_a_new_storage_class() -> None:
    old = {"size": "10Gi", "class": "gp3"}
    Change("mq", old, {"size": UNKNOWN, "class": UNKNOWN}).check_volume("size", "class")
    with pytest.raises(SettingsError, match="keeps its class"):
        Change("mq", old, {"size": UNKNOWN, "class": "io2"}).check_volume("size", "class")


@pytest.mark.parametrize(("name", "alias"), [("orders", "mq"), ("mq", "older")])
def test_broker_with_an_alias_keeps_its_deployed_name(name, alias) -> None:
    stack = preview(declare_broker, name=name, opts=pulumi.ResourceOptions(aliases=[pulumi.Alias(name=alias)]))
    [cluster] = stack.of_kind("RabbitmqCluster")
    assert (cluster.metadata["namespace"], cluster.metadata["name"]) == ("mq", "mq")


@pytest.mark.parametrize(
    ("changes", "message"),
    [
        ({"queue": replace(JOBS, type="quorum")}, "type of Queue .* from classic to quorum.* redeclare a queue"),
        ({"queue": replace(JOBS, arguments={"x-max-length": 5})}, "arguments of Queue"),
        ({"queue": replace(JOBS, durable=False)}, "durability of Queue"),
        ({"queue": replace(JOBS, auto_delete=True)}, "auto_delete of Queue"),
        ({"exchange": replace(EVENTS, type="fanout")}, "from topic to fanout.* redeclare an exchange"),
        ({"cluster": {"name": "other", "namespace": "mq"}}, "The broker of .* from mq to other"),
        ({"cluster": {"name": "mq", "namespace": "other"}}, "The broker's namespace of .* from mq to other"),
        ({"vhost": "store"}, "vhost of this component"),
        ({"namespace": "store"}, "namespace of this component"),
        ({"qualified_names": False}, "qualified_names of this component"),
    ],
)
def test_destructive_topology_change_is_refused(changes, message) -> None:
    with pytest.raises(SettingsError, match=message):
        preview(declare_topology, **changes)


def test_new_namespace_does_not_replace_the_vhost() -> None:
    [vhost] = deploy_once(declare_topology).of_kind("Vhost")
    assert vhost.keeps == {"metadata.namespace"}


@pytest.mark.parametrize("argument", ["vhost", "broker"])
def test_vhost_component_cannot_move(argument) -> None:
    with pytest.raises(SettingsError, match=f"The {argument} of this component cannot change"):
        preview(declare_vhost, **{argument: "other"})
