"""The components follow Pulumi's conventions for providers, dependencies and outputs."""

from typing import Any

import eco2
import pulumi
import pulumi_kubernetes as k8s
import pytest
from pulumi import ResourceOptions

from infra.library.engine.errors import SettingsError
from tests.common.infra.input_examples import plain_app
from tests.common.recording import record
from tests.common.stacks import PINNED


def on(name: str, folder: str = "") -> ResourceOptions:
    return ResourceOptions(provider=k8s.Provider(name, render_yaml_to_directory=folder or name))


def test_app_waits_for_the_dependencies_of_an_existing_broker() -> None:
    def program() -> None:
        chart = k8s.core.v1.ConfigMap("chart", metadata={"name": "chart"})
        plain_app(broker=eco2.RabbitMQ.existing("mq", namespace="theirs", opts=ResourceOptions(depends_on=[chart])))

    stack = record(program)
    assert stack.one("ConfigMap", "chart") in stack.dependencies_of(*stack.of_kind("Vhost"))


def test_store_that_may_be_on_another_cluster_gets_a_warning(monkeypatch: pytest.MonkeyPatch) -> None:
    warnings: list[str] = []
    monkeypatch.setattr(pulumi.log, "warn", warnings.append)

    def program(folder: str) -> None:
        plain_app(uses={"CACHE": eco2.Redis("cache", opts=on("other", folder))}, opts=on("eu"))

    assert record(lambda: program("eu")).of_kind("Deployment")
    assert not warnings
    assert record(lambda: program("us")).of_kind("Deployment")
    assert "shop uses the Kubernetes provider 'eu', but cache uses the Kubernetes provider 'other'" in warnings[0]


def test_each_unit_test_gets_its_own_operators() -> None:
    names: list[str] = []
    watched = ResourceOptions(transformations=[lambda child: names.append(child.name)])

    @pulumi.runtime.test
    def users_test(name: str) -> None:
        eco2.RabbitMQ(name, cluster=PINNED, opts=watched)

    record(lambda: [users_test("first"), users_test("second")])
    assert names.count("cluster-operator") == 2


def test_namespace_of_the_program_is_not_created_twice() -> None:
    def program(**arguments: Any) -> None:
        plain_app(namespace=k8s.core.v1.Namespace("team", metadata={"name": "team"}).metadata.name, **arguments)

    with pytest.raises(SettingsError, match="pass create_namespace=False"):
        record(program)
    stack = record(lambda: program(create_namespace=False))
    assert stack.one("Namespace", "team") in stack.dependencies_of(
        stack.one("Deployment", "shop-worker-default", "team")
    )


def test_exported_names_are_those_of_the_objects() -> None:
    def program() -> None:
        app = plain_app(web=eco2.Web())
        cache = eco2.Redis("cache")
        database = eco2.PostgreSQL("db", install_operator=False)
        pulumi.export("Service", [app.service_name, cache.service_name])
        pulumi.export("ServiceAccount", [app.service_accounts["web"], app.service_accounts["worker-default"]])
        pulumi.export("Secret", [*app.secret_names.values(), cache.secret_name, database.secret_name])
        pulumi.export("url", app.url)

    stack = record(program)
    assert stack.outputs.pop("url") == "http://shop-web.shop.svc"
    for kind, names in stack.outputs.items():
        assert all(stack.one(kind, name) for name in names)
