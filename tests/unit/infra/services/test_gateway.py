"""Tests that the gateway keeps the public endpoint unchanged, and requires a valid token once an issuer is set."""

import json
import re

import pytest

from app.gateway.public import BODY_SECONDS, DRAIN_SECONDS
from infra.config import settings
from infra.library.engine.errors import SettingsError
from infra.library.kubernetes.flows import Addresses, Flow, Namespace
from infra.library.kubernetes.resources import amount
from infra.services.flows import API, AUTHZ, GATEWAY, PROMETHEUS
from infra.services.monitoring.dashboards.configmaps import ALL
from tests.common.infra import variants
from tests.common.infra.gateway import ISSUER, configuration, pod, public_service
from tests.common.infra.network import flow_table
from tests.common.recording import Recording, record
from tests.common.stacks import stack_config

KEYS = '{"keys": [{"kty": "OKP", "crv": "Ed25519", "kid": "1", "x": "11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo"}]}'


def test_public_service_selects_gateway_once_ready(each_stack: Recording) -> None:
    assert public_service(each_stack).spec["selector"].items() <= pod(each_stack)["metadata"]["labels"].items()
    assert each_stack.one("Deployment", "gateway") in each_stack.dependencies_of(public_service(each_stack))
    assert each_stack.one("Deployment", "scan-api") in each_stack.dependencies_of(
        each_stack.one("Deployment", "gateway")
    )


def test_api_has_headless_service_for_gateway(each_stack: Recording) -> None:
    assert each_stack.one("Service", "scan-api-pods").spec["clusterIP"] == "None"


def test_envoy_heap_limit_is_below_memory_limit(each_stack: Recording) -> None:
    (monitor,) = (
        monitor["typed_config"]["max_heap_size_bytes"]
        for monitor in configuration(each_stack)["overload_manager"]["resource_monitors"]
        if "max_heap_size_bytes" in monitor["typed_config"]
    )
    limit = amount(pod(each_stack)["spec"]["containers"][0]["resources"]["limits"]["memory"])
    assert monitor == 0.75 * limit


def test_gateway_drains_within_grace_period(each_stack: Recording) -> None:
    spec = pod(each_stack)["spec"]
    (container,) = spec["containers"]
    hook = container["lifecycle"]["preStop"]["httpGet"]
    assert hook["path"] == "/drain"
    assert {"name": hook["port"], "containerPort": 9001} in container["ports"]
    assert spec["terminationGracePeriodSeconds"] > DRAIN_SECONDS + BODY_SECONDS, (
        "the grace period is too short for an upload that starts at the end of the drain"
    )


def test_without_an_issuer_named_clients_reach_only_the_gateway() -> None:
    rows = set(flow_table(clientCidrs="203.0.113.0/24"))
    assert {row.client for row in rows if row.server == GATEWAY} == {Addresses(("203.0.113.0/24",)), PROMETHEUS}
    assert {row.client for row in rows if row.server == API} == {GATEWAY, PROMETHEUS}
    assert not [row for row in rows if row.client == GATEWAY and row.server == AUTHZ], (
        "the gateway may reach authz without needing it"
    )


def test_gateway_cannot_be_bypassed_with_issuer() -> None:
    rows = flow_table(**variants.WITH_TOKENS, authJwksCidrs="192.0.2.0/24")
    assert {row.client for row in rows if row.server == API} == {GATEWAY, PROMETHEUS}
    assert {row.client for row in rows if row.server == AUTHZ} == {GATEWAY, PROMETHEUS}
    assert Flow(GATEWAY, Addresses(("192.0.2.0/24",)), (443,)) in rows


def test_in_cluster_issuer_is_reached_on_pod_port() -> None:
    rows = flow_table(
        **variants.WITH_TOKENS | {"authJwksUri": "http://keycloak.login.svc/jwks.json"}, authJwksPodPort=8080
    )
    assert Flow(GATEWAY, Namespace("login"), (8080,)) in rows


def test_envoy_exports_metrics_used_by_alerts_and_dashboards(prod: Recording) -> None:
    matcher = configuration(prod)["stats_config"]["stats_matcher"]["inclusion_list"]["patterns"]
    # In Envoy's Prometheus output, dots become underscores, and the response class becomes a label.
    kept = [pattern["safe_regex"]["regex"].replace(r"\.", "_") for pattern in matcher]
    rules = json.dumps(prod.one("PrometheusRule", "alerts").spec)
    queried = set(re.findall(r"envoy_http_(\w+){", rules + "".join(dashboard.text() for dashboard in ALL)))
    assert len(queried) > 4
    for name in queried:
        raw = f"http_public_{name.replace('rq_xx', 'rq_5xx')}"
        assert any(re.fullmatch(pattern, raw) for pattern in kept), f"Envoy does not export {name}"


def load(**overlay: object) -> None:
    record(settings.load, stack_config("dev", **overlay))


def test_inline_jwks_is_accepted() -> None:
    load(**ISSUER | {"authJwksUri": "", "authJwks": KEYS})


@pytest.mark.parametrize(
    ("overlay", "message"),
    [
        ({"authAudience": ""}, "authIssuer needs authAudience"),
        ({"authJwksUri": ""}, "needs exactly one of"),
        ({"authJwks": KEYS}, "needs exactly one of"),
        ({"authIssuer": ""}, "need authIssuer"),
        ({"authJwksUri": "http://issuer.example/jwks.json"}, "must start with https://"),
        ({"authJwksUri": "issuer.example/jwks.json"}, "must start with https://"),
        ({"authJwksUri": "", "authJwks": "[]"}, "authJwks is not a JSON Web Key Set"),
        ({"authJwksUri": "", "authJwks": '{"keys": []}'}, "authJwks is not a JSON Web Key Set"),
        ({"authJwksUri": "", "authJwks": '{"keys": [{"kty": "oct", "k": "c2VjcmV0"}]}'}, "contains a private key"),
        ({"gatewayNamespace": "ingress"}, "Unset gatewayNamespace"),
    ],
)
def test_unsafe_auth_settings_are_rejected(overlay: dict[str, str], message: str) -> None:
    with pytest.raises(SettingsError, match=message):
        load(**ISSUER | overlay)


def test_gateway_resources_merge_with_defaults(variant: Recording) -> None:
    resources = pod(variant)["spec"]["containers"][0]["resources"]
    assert (resources["limits"]["memory"], resources["requests"]["memory"]) == ("2Gi", "128Mi")
