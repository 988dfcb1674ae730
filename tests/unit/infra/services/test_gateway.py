"""Tests that the gateway keeps the public endpoint unchanged, and requires a valid token once an issuer is set."""

import json
import re
from collections.abc import Iterator
from typing import Any

import pytest

from app.gateway.bootstrap import DRAIN_SECONDS
from app.gateway.public import BODY_SECONDS
from infra.config import settings
from infra.library.checks import SettingsError
from infra.library.kubernetes.flows import Addresses, Flow, Namespace
from infra.library.kubernetes.resources import amount
from infra.services.flows import API, AUTHZ, GATEWAY, PROMETHEUS
from infra.services.monitoring.dashboards.configmaps import ALL
from tests.unit.conftest import RecordedResource, Recording, record, run_stack, stack_config
from tests.unit.infra.services.test_network import flow_table

KEYS = '{"keys": [{"kty": "OKP", "crv": "Ed25519", "kid": "1", "x": "11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo"}]}'
ISSUER = {
    "authIssuer": "https://issuer.example",
    "authAudience": "eco2",
    "authJwksUri": "https://issuer.example/jwks.json",
}


@pytest.fixture
def with_issuer() -> Recording:
    return run_stack("prod", **ISSUER)


@pytest.fixture
def external_gateway() -> Recording:
    """Returns a stack for a cluster that has its own gateway."""
    return run_stack("prod", gatewayNamespace="ingress")


def public_service(stack: Recording) -> RecordedResource:
    return stack.one("Service", "scan-api", "scan")


def types_of(stack: Recording, resource: RecordedResource | None) -> Iterator[str]:
    """Yields the types of the resource and its ancestors. Pulumi identifies a resource by these and its name."""
    while resource is not None:
        yield resource.type
        resource = stack.by_urn.get(resource.parent)


def pod(stack: Recording) -> dict[str, Any]:
    found: dict[str, Any] = stack.one("Deployment", "gateway").spec["template"]
    return found


def configuration(stack: Recording) -> dict[str, Any]:
    found: dict[str, Any] = json.loads(stack.one("ConfigMap", "gateway").inputs["data"]["envoy.json"])
    return found


def upstreams(stack: Recording) -> dict[str, tuple[str, int]]:
    """Returns the host and port of each Envoy cluster."""
    found = {}
    for cluster in configuration(stack)["static_resources"]["clusters"]:
        address = cluster["load_assignment"]["endpoints"][0]["lb_endpoints"][0]["endpoint"]["address"]
        if "socket_address" in address:
            found[cluster["name"]] = (address["socket_address"]["address"], address["socket_address"]["port_value"])
    return found


def test_public_service_is_same_with_and_without_gateway(prod: Recording, external_gateway: Recording) -> None:
    released = ["kubernetes:core/v1:Service", "eco2:app_service:AppService", "eco2:scan:Scan", "pulumi:pulumi:Stack"]
    for stack in (prod, external_gateway):
        assert public_service(stack).name == "scan-api"
        assert list(types_of(stack, public_service(stack))) == released, (
            "the Service would be replaced and get a new address"
        )
    before = public_service(external_gateway)
    after = public_service(prod)
    assert before.metadata == after.metadata
    assert before.spec | {"selector": after.spec["selector"]} == after.spec


def test_public_service_selects_gateway_once_ready(each_stack: Recording) -> None:
    assert public_service(each_stack).spec["selector"].items() <= pod(each_stack)["metadata"]["labels"].items()
    assert each_stack.one("Deployment", "gateway") in each_stack.dependencies_of(public_service(each_stack))
    assert each_stack.one("Deployment", "scan-api") in each_stack.dependencies_of(
        each_stack.one("Deployment", "gateway")
    )


def test_gateway_upstreams_exist(with_issuer: Recording) -> None:
    addresses = upstreams(with_issuer)
    assert addresses.pop("jwks") == ("issuer.example", 443)
    assert addresses.pop("health") == ("127.0.0.1", 9001)
    assert set(addresses) == {"api", "streams", "authz"}
    for host, port in addresses.values():
        name, namespace, *_ = *host.split("."), "scan"
        service = with_issuer.one("Service", name, namespace)
        assert [entry["port"] for entry in service.spec["ports"]] == [port]


def test_dns_failure_keeps_gateway_endpoints(with_issuer: Recording) -> None:
    assert "." not in upstreams(with_issuer)["api"][0]
    assert pod(with_issuer)["spec"]["dnsConfig"] == {
        "options": [{"name": "timeout", "value": "2"}, {"name": "no-tld-query"}]
    }
    [authz] = [
        cluster for cluster in configuration(with_issuer)["static_resources"]["clusters"] if cluster["name"] == "authz"
    ]
    assert authz["cluster_type"]["typed_config"]["all_addresses_in_single_endpoint"]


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


def test_https_uses_mounted_tls_secret() -> None:
    stack = run_stack("prod", gatewayTlsSecret="api-tls")
    spec = pod(stack)["spec"]
    (container,) = spec["containers"]
    (volume,) = (volume for volume in spec["volumes"] if "secret" in volume)
    assert volume["secret"] == {"secretName": "api-tls", "defaultMode": 0o440}
    assert spec["securityContext"]["fsGroup"] == spec["securityContext"]["runAsGroup"], (
        "Envoy could not read the private key"
    )
    (mount,) = (mount for mount in container["volumeMounts"] if mount["name"] == volume["name"])
    assert "subPath" not in mount, "a subPath mount does not receive renewed certificates"

    (secret,) = json.loads(stack.one("ConfigMap", "gateway").inputs["data"]["certificate.json"])["resources"]
    assert secret["tls_certificate"] == {
        "certificate_chain": {"filename": f"{mount['mountPath']}/tls.crt"},
        "private_key": {"filename": f"{mount['mountPath']}/tls.key"},
        "watched_directory": {"path": mount["mountPath"]},
    }
    secured = {
        listener["address"]["socket_address"]["port_value"]
        for listener in configuration(stack)["static_resources"]["listeners"]
        if '"/etc/gateway/certificate.json"' in json.dumps(listener)
    }
    ports = {port["name"]: port["containerPort"] for port in container["ports"]}
    probe = container["startupProbe"]["httpGet"]
    assert probe["scheme"] == "HTTPS", "a pod with an unusable certificate would replace a good one"
    assert secured == {ports["https"], ports[probe["port"]]}


def test_envoy_gets_cors_origins_and_audience_claim() -> None:
    stack = run_stack("prod", **ISSUER, authAudienceClaim="client_id", corsOrigins="https://App.example/, http://b:81")
    config = json.dumps(configuration(stack))
    assert '[{"exact": "https://app.example"}, {"exact": "http://b:81"}]' in config
    assert '{"key": "client_id"}' in config


def test_config_change_restarts_gateway_pods(prod: Recording, with_issuer: Recording) -> None:
    assert pod(prod)["metadata"]["annotations"] != pod(with_issuer)["metadata"]["annotations"]


def test_external_gateway_replaces_ours(external_gateway: Recording) -> None:
    assert not [resource for resource in external_gateway.resources if "gateway" in resource.name]
    assert not [resource for resource in external_gateway.resources if resource.name == "scan-api-pods"]
    assert "api_users" not in external_gateway.outputs


def test_without_an_issuer_clients_reach_the_api_while_its_gateway_starts() -> None:
    clients = Addresses(("0.0.0.0/0",))
    rows = set(flow_table())
    assert {Flow(clients, GATEWAY, (8080,)), Flow(clients, API, (8000,)), Flow(GATEWAY, API, (8000,))} <= rows
    assert not [row for row in rows if row.client == GATEWAY and row.server == AUTHZ], (
        "the gateway may reach authz without needing it"
    )


def test_gateway_cannot_be_bypassed_with_issuer() -> None:
    rows = flow_table(issuer="https://issuer.example", jwks_cidrs="192.0.2.0/24")
    assert {row.client for row in rows if row.server == API} == {GATEWAY, PROMETHEUS}
    assert {row.client for row in rows if row.server == AUTHZ} == {GATEWAY, PROMETHEUS}
    assert Flow(GATEWAY, Addresses(("192.0.2.0/24",)), (443,)) in rows


def test_in_cluster_issuer_is_reached_on_pod_port() -> None:
    rows = flow_table(issuer="http://keycloak.login.svc", jwks_pod_port=8080)
    assert Flow(GATEWAY, Namespace("login"), (8080,)) in rows


def test_outputs_describe_authentication(prod: Recording, with_issuer: Recording) -> None:
    assert "X-User-ID" in prod.outputs["api_users"]
    assert "X-User-ID: u1" in prod.outputs["curl_examples"]
    assert "https://issuer.example" in with_issuer.outputs["api_users"]
    posts = [line for line in with_issuer.outputs["curl_examples"].splitlines() if "/classify" in line]
    assert all('-H "Authorization: Bearer $TOKEN"' in line and "X-User-ID" not in line for line in posts)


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
