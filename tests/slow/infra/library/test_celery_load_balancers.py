"""Tests what cloud load balancers read. tests/cluster/test_load_balancers.py sends their requests to real pods."""

from typing import Any

import pulumi
import pytest
from eco2 import Flower, HTTPRoute, Ingress, Web

from tests.common.infra.celery_app import app
from tests.common.recording import Recording, record

ALB = "alb.ingress.kubernetes.io/"
CLASS = "kubernetes.io/ingress.class"
GATES = "elbv2.k8s.aws/pod-readiness-gate-inject"
NEG = "cloud.google.com/neg"
HOST = "shop.example"
STATIC = {"/static/": "/srv/static"}


def deploy(route: Ingress | None = None, **web: Any) -> Recording:
    flower = Flower(host=f"flower.{HOST}", route=route, options=["--url_prefix=/tasks/"])
    return record(lambda: app(web=Web(host=HOST, route=route, **web), flower=flower))


def serving_container(stack: Recording, name: str) -> dict[str, Any]:
    return stack.one("Deployment", name).spec["template"]["spec"]["containers"][-1]


def service_annotations(stack: Recording, name: str = "shop-web") -> dict[str, str]:
    return stack.one("Service", name).metadata.get("annotations", {})


def is_gated(stack: Recording) -> bool:
    [namespace] = (found for found in stack.of_kind("Namespace") if found.metadata["name"] == "shop")
    labels = namespace.metadata["labels"]
    assert labels.get("eks.amazonaws.com/pod-readiness-gate-inject") == labels.get(GATES), (
        "the two readiness gate labels differ"
    )
    return labels.get(GATES) == "enabled"


@pytest.mark.parametrize("route", [Ingress(class_name="gce"), Ingress(annotations={CLASS: "gce-internal"})])
def test_gke_gets_class_endpoints_and_probes_that_it_copies(route: Ingress) -> None:
    stack = deploy(route, health_path="/up")
    assert stack.one("Ingress", "shop-web").metadata["annotations"][CLASS].startswith("gce")
    assert NEG in service_annotations(stack)
    web, flower = (serving_container(stack, name) for name in ("shop-web", "shop-flower"))
    assert web["readinessProbe"]["httpGet"]["httpHeaders"] == [{"name": "Host", "value": HOST}]
    assert len(web["startupProbe"]["httpGet"]["httpHeaders"]) == 2
    assert flower["readinessProbe"]["httpGet"] == {"path": "/tasks/healthcheck", "port": "http"}


@pytest.mark.parametrize("route", [None, Ingress(class_name="traefik")])
def test_other_classes_keep_their_probes(route: Ingress | None) -> None:
    stack = deploy(route, health_path="/up")
    assert CLASS not in stack.one("Ingress", "shop-web").metadata["annotations"]
    assert NEG not in service_annotations(stack)
    assert len(serving_container(stack, "shop-web")["readinessProbe"]["httpGet"]["httpHeaders"]) == 2
    assert "tcpSocket" in serving_container(stack, "shop-flower")["readinessProbe"]


def test_gke_without_health_path_gets_a_warning(monkeypatch: pytest.MonkeyPatch) -> None:
    warnings: list[str] = []
    monkeypatch.setattr(pulumi.log, "warn", warnings.append)
    deploy()
    assert not warnings
    assert "tcpSocket" in serving_container(deploy(Ingress(class_name="gce")), "shop-web")["readinessProbe"]
    assert "shop-web has no health_path" in warnings[0]


def test_nginx_health_path_cannot_break_out_of_its_directive() -> None:
    nginx = serving_container(deploy(Ingress(class_name="gce"), static=STATIC, health_path='/up?a="$b\\'), "shop-web")
    assert 'proxy_pass "http://app/up?a=%22%24b%5C";' in nginx["env"][0]["value"]
    assert f"location = {nginx['readinessProbe']['httpGet']['path']} " in nginx["env"][0]["value"]


@pytest.mark.parametrize(
    ("web", "path"),
    [
        ({}, "/"),
        ({"static": STATIC}, "/"),
        ({"health_path": "/up"}, "/up"),
        ({"health_path": "/up", "static": STATIC}, "/.eco2/health"),
    ],
)
def test_alb_check_is_set_before_gated_pods_wait_for_it(web: dict[str, Any], path: str) -> None:
    stack = deploy(**web)
    assert is_gated(stack)
    for name, checked in (("shop-web", path), ("shop-flower", "/tasks/healthcheck")):
        assert service_annotations(stack, name)[f"{ALB}healthcheck-path"] == checked
        assert stack.one("Deployment", name) not in stack.dependencies_of(stack.one("Service", name))
        # GKE copies the probe of an existing pod when it first sees the Ingress.
        assert stack.one("Deployment", name) in stack.dependencies_of(stack.one("Ingress", name))


@pytest.mark.parametrize("setting", ["healthcheck-path", "success-codes"])
def test_own_alb_check_is_neither_overridden_nor_gated(setting: str) -> None:
    stack = deploy(Ingress(annotations={f"{ALB}{setting}": "mine"}))
    assert not any(key.startswith(ALB) for key in service_annotations(stack))
    assert not is_gated(stack)


@pytest.mark.parametrize(
    "servers",
    [{"web": Web()}, {"web": Web(host=HOST), "flower": Flower(host=f"flower.{HOST}", route=HTTPRoute("edge/main"))}],
)
def test_alb_gates_need_an_ingress_for_every_host(servers: dict[str, Any]) -> None:
    assert not is_gated(record(lambda: app(**servers)))
