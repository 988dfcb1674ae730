"""Tests that routes do not serve plain HTTP. tests/cluster/test_routes.py sends real requests."""

from typing import Any

import pytest
from eco2 import Flower, HTTPRoute, Ingress, Web

from tests.common.infra.celery_app import app
from tests.common.recording import record

TRAEFIK = "traefik.ingress.kubernetes.io/router."
ALB = "alb.ingress.kubernetes.io/"
TLS = f"{TRAEFIK}tls"
PORTS = f"{ALB}listen-ports"
GKE = "kubernetes.io/ingress.allow-http"
DEFAULTS = {TLS: "true", PORTS: '[{"HTTPS":443}]', f"{ALB}target-type": "ip", GKE: "false"}


@pytest.mark.parametrize(
    ("arguments", "differences"),
    [
        ({}, {}),
        ({"class_name": "public"}, {}),
        ({"issuer": "letsencrypt"}, {GKE: None}),
        ({"annotations": {"acme.cert-manager.io/http01-edit-in-place": "true"}}, {GKE: None, TLS: None}),
        ({"annotations": {"networking.gke.io/v1beta1.FrontendConfig": "redirect"}}, {GKE: None}),
        ({"annotations": {f"{TRAEFIK}entrypoints": "web"}}, {TLS: None}),
        ({"annotations": {f"{ALB}ssl-redirect": "443"}}, {PORTS: '[{"HTTP":80},{"HTTPS":443}]'}),
        ({"annotations": dict.fromkeys(DEFAULTS, "mine")}, dict.fromkeys(DEFAULTS, "mine")),
    ],
)
def test_ingress_refuses_http_unless_it_is_needed(arguments: dict[str, Any], differences: dict[str, Any]) -> None:
    stack = record(lambda: app(web=Web(host="shop.example", route=Ingress(**arguments))))
    annotations = stack.one("Ingress", "shop-web").metadata["annotations"]
    assert {key: annotations.get(key) for key in DEFAULTS} == DEFAULTS | differences


def test_http_route_without_listener_redirects_and_assumes_no_port() -> None:
    stack = record(lambda: app(web=Web(host="shop.example", route=HTTPRoute("edge/main"))))
    spec = stack.one("HTTPRoute", "shop-web").spec
    assert spec["parentRefs"] == [{"namespace": "edge", "name": "main"}]
    redirect, forward = spec["rules"]
    assert redirect["filters"][0]["requestRedirect"]["scheme"] == "https"
    assert forward == {"backendRefs": [{"name": "shop-web", "port": 80}]}


def test_https_only_false_leaves_plain_http_to_the_proxy() -> None:
    web = Web(host="shop.example", route=Ingress(https_only=False))
    flower = Flower(host="flower.example", route=HTTPRoute("edge/main", https_only=False))
    stack = record(lambda: app(web=web, flower=flower))
    assert not stack.one("Ingress", "shop-web").metadata["annotations"].keys() & {TLS, PORTS, GKE}
    assert stack.one("HTTPRoute", "shop-flower").spec["rules"] == [
        {"backendRefs": [{"name": "shop-flower", "port": 80}]}
    ]
