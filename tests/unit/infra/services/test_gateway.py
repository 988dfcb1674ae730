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
from tests.unit.conftest import Made, Recording, record, run_stack, stack_config
from tests.unit.infra.services.test_network import table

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
def behind_another() -> Recording:
    """Returns a stack for a cluster that has its own gateway."""
    return run_stack("prod", gatewayNamespace="ingress")


def public(stack: Recording) -> Made:
    return stack.one("Service", "scan-api", "scan")


def types_of(stack: Recording, made: Made | None) -> Iterator[str]:
    """Yields the types of the resource and its ancestors. Pulumi identifies a resource by these and its name."""
    while made is not None:
        yield made.type
        made = stack.by_urn.get(made.parent)


def pod(stack: Recording) -> dict[str, Any]:
    found: dict[str, Any] = stack.one("Deployment", "gateway").spec["template"]
    return found


def configuration(stack: Recording) -> dict[str, Any]:
    found: dict[str, Any] = json.loads(stack.one("ConfigMap", "gateway").inputs["data"]["envoy.json"])
    return found


def called(stack: Recording) -> dict[str, tuple[str, int]]:
    """Returns the host and port of each Envoy cluster."""
    found = {}
    for cluster in configuration(stack)["static_resources"]["clusters"]:
        address = cluster["load_assignment"]["endpoints"][0]["lb_endpoints"][0]["endpoint"]["address"]
        if "socket_address" in address:
            found[cluster["name"]] = (address["socket_address"]["address"], address["socket_address"]["port_value"])
    return found


def test_what_clients_call_is_the_same_service_with_a_gateway_and_without(
    prod: Recording, behind_another: Recording
) -> None:
    released = ["kubernetes:core/v1:Service", "eco2:app_service:AppService", "eco2:scan:Scan", "pulumi:pulumi:Stack"]
    for stack in (prod, behind_another):
        assert public(stack).name == "scan-api"
        assert list(types_of(stack, public(stack))) == released, "another one would get another address"
    before, after = public(behind_another), public(prod)
    assert before.metadata == after.metadata
    assert before.spec | {"selector": after.spec["selector"]} == after.spec


def test_clients_are_sent_to_the_gateway_when_it_is_ready(built: Recording) -> None:
    assert public(built).spec["selector"].items() <= pod(built)["metadata"]["labels"].items()
    assert built.one("Deployment", "gateway") in built.needed_by(public(built))
    assert built.one("Deployment", "scan-api") in built.needed_by(built.one("Deployment", "gateway"))


def test_the_gateway_calls_services_that_there_are(with_issuer: Recording) -> None:
    addresses = called(with_issuer)
    assert addresses.pop("jwks") == ("issuer.example", 443)
    assert addresses.pop("health") == ("127.0.0.1", 9001)
    assert set(addresses) == {"api", "streams", "authz"}
    for host, port in addresses.values():
        name, namespace, *_ = *host.split("."), "scan"
        service = with_issuer.one("Service", name, namespace)
        assert [entry["port"] for entry in service.spec["ports"]] == [port]


def test_a_lost_answer_of_a_name_server_takes_no_address_from_the_gateway(with_issuer: Recording) -> None:
    assert "." not in called(with_issuer)["api"][0]
    assert pod(with_issuer)["spec"]["dnsConfig"] == {
        "options": [{"name": "timeout", "value": "2"}, {"name": "no-tld-query"}]
    }
    [authz] = [one for one in configuration(with_issuer)["static_resources"]["clusters"] if one["name"] == "authz"]
    assert authz["cluster_type"]["typed_config"]["all_addresses_in_single_endpoint"]


def test_the_gateway_gets_the_addresses_of_all_pods_of_the_api(built: Recording) -> None:
    assert built.one("Service", "scan-api-pods").spec["clusterIP"] == "None"


def test_envoy_refuses_requests_before_the_kernel_ends_it(built: Recording) -> None:
    (monitor,) = (
        one["typed_config"]["max_heap_size_bytes"]
        for one in configuration(built)["overload_manager"]["resource_monitors"]
        if "max_heap_size_bytes" in one["typed_config"]
    )
    limit = amount(pod(built)["spec"]["containers"][0]["resources"]["limits"]["memory"])
    assert monitor == 0.75 * limit


def test_a_pod_that_ends_tells_its_clients_first_and_has_the_time_for_it(built: Recording) -> None:
    spec = pod(built)["spec"]
    (container,) = spec["containers"]
    hook = container["lifecycle"]["preStop"]["httpGet"]
    assert hook["path"] == "/drain"
    assert {"name": hook["port"], "containerPort": 9001} in container["ports"]
    assert spec["terminationGracePeriodSeconds"] > DRAIN_SECONDS + BODY_SECONDS, (
        "an upload may begin at the last moment"
    )


def test_with_a_secret_the_pod_serves_https_from_the_files_that_kubelet_renews() -> None:
    stack = run_stack("prod", gatewayTlsSecret="api-tls")
    spec = pod(stack)["spec"]
    (container,) = spec["containers"]
    (volume,) = (one for one in spec["volumes"] if "secret" in one)
    assert volume["secret"] == {"secretName": "api-tls", "defaultMode": 0o440}
    assert spec["securityContext"]["fsGroup"] == spec["securityContext"]["runAsGroup"], "or Envoy cannot read the key"
    (mount,) = (one for one in container["volumeMounts"] if one["name"] == volume["name"])
    assert "subPath" not in mount, "such a file is never renewed"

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


def test_envoy_is_told_the_origins_and_the_claim_of_the_audience() -> None:
    stack = run_stack("prod", **ISSUER, authAudienceClaim="client_id", corsOrigins="https://App.example/, http://b:81")
    told = json.dumps(configuration(stack))
    assert '[{"exact": "https://app.example"}, {"exact": "http://b:81"}]' in told
    assert '{"key": "client_id"}' in told


def test_another_configuration_replaces_the_pods(prod: Recording, with_issuer: Recording) -> None:
    assert pod(prod)["metadata"]["annotations"] != pod(with_issuer)["metadata"]["annotations"]


def test_a_gateway_of_the_cluster_takes_the_place_of_ours(behind_another: Recording) -> None:
    assert not [made for made in behind_another.made if "gateway" in made.name]
    assert not [made for made in behind_another.made if made.name == "scan-api-pods"]
    assert "api_users" not in behind_another.outputs


def test_without_an_issuer_clients_reach_the_api_while_its_gateway_starts() -> None:
    clients = Addresses(("0.0.0.0/0",))
    rows = set(table())
    assert {Flow(clients, GATEWAY, (8080,)), Flow(clients, API, (8000,)), Flow(GATEWAY, API, (8000,))} <= rows
    assert not [row for row in rows if row.client == GATEWAY and row.server == AUTHZ], "nobody asks it"


def test_with_an_issuer_nobody_gets_past_the_gateway() -> None:
    rows = table(issuer="https://issuer.example", jwks_cidrs="192.0.2.0/24")
    assert {row.client for row in rows if row.server == API} == {GATEWAY, PROMETHEUS}
    assert {row.client for row in rows if row.server == AUTHZ} == {GATEWAY, PROMETHEUS}
    assert Flow(GATEWAY, Addresses(("192.0.2.0/24",)), (443,)) in rows


def test_the_keys_of_an_issuer_in_the_cluster_are_fetched_from_its_pods() -> None:
    rows = table(issuer="http://keycloak.login.svc", jwks_pod_port=8080)
    assert Flow(GATEWAY, Namespace("login"), (8080,)) in rows


def test_the_outputs_say_who_is_believed(prod: Recording, with_issuer: Recording) -> None:
    assert "X-User-ID" in prod.outputs["api_users"]
    assert "X-User-ID: u1" in prod.outputs["curl_examples"]
    assert "https://issuer.example" in with_issuer.outputs["api_users"]
    posts = [line for line in with_issuer.outputs["curl_examples"].splitlines() if "/classify" in line]
    assert all('-H "Authorization: Bearer $TOKEN"' in line and "X-User-ID" not in line for line in posts)


def test_envoy_keeps_what_alerts_and_dashboards_ask_for(prod: Recording) -> None:
    matcher = configuration(prod)["stats_config"]["stats_matcher"]["inclusion_list"]["patterns"]
    # In Envoy's Prometheus output, dots become underscores, and the response class becomes a label.
    kept = [one["safe_regex"]["regex"].replace(r"\.", "_") for one in matcher]
    rules = json.dumps(prod.one("PrometheusRule", "alerts").spec)
    asked = set(re.findall(r"envoy_http_(\w+){", rules + "".join(dashboard.text() for dashboard in ALL)))
    assert len(asked) > 4
    for name in asked:
        raw = f"http_public_{name.replace('rq_xx', 'rq_5xx')}"
        assert any(re.fullmatch(pattern, raw) for pattern in kept), f"nobody would ever see {name}"


def load(**overlay: object) -> None:
    record(settings.load, stack_config("dev", **overlay))


def test_the_keys_may_be_given_themselves() -> None:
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
def test_what_would_let_nobody_in_or_anybody_is_refused(overlay: dict[str, str], message: str) -> None:
    with pytest.raises(SettingsError, match=message):
        load(**ISSUER | overlay)


def test_an_object_of_resources_says_what_differs_from_the_default() -> None:
    stack = run_stack("dev", gatewayResources='{"memoryLimit": "2Gi"}')
    resources = pod(stack)["spec"]["containers"][0]["resources"]
    assert (resources["limits"]["memory"], resources["requests"]["memory"]) == ("2Gi", "128Mi")
