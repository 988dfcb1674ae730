"""Tests the gateway with an issuer or with TLS, and a stack that uses another gateway."""

import json
from collections.abc import Iterator

import pytest

from tests.common.infra import variants
from tests.common.infra.gateway import configuration, pod, public_service, upstreams
from tests.common.recording import RecordedResource, Recording
from tests.common.stacks import run_stack


@pytest.fixture
def with_issuer() -> Recording:
    return run_stack("prod", **variants.WITH_TOKENS)


@pytest.fixture
def external_gateway() -> Recording:
    """Returns a stack for a cluster that has its own gateway."""
    return run_stack("prod", gatewayNamespace="ingress")


def types_of(stack: Recording, resource: RecordedResource | None) -> Iterator[str]:
    """Yields the types of the resource and its ancestors. Pulumi identifies a resource by these and its name."""
    while resource is not None:
        yield resource.type
        resource = stack.by_urn.get(resource.parent)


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


def test_https_uses_mounted_tls_secret() -> None:
    stack = run_stack("prod", **variants.GATEWAY_TLS)
    spec = pod(stack)["spec"]
    (container,) = spec["containers"]
    (volume,) = (volume for volume in spec["volumes"] if "secret" in volume)
    assert volume["secret"] == {"secretName": "gateway-tls", "defaultMode": 0o440}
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


def test_envoy_gets_cors_origins_and_audience_claim(with_issuer: Recording) -> None:
    config = json.dumps(configuration(with_issuer))
    assert '[{"exact": "https://app.example"}, {"exact": "http://b:81"}]' in config
    assert '{"key": "client_id"}' in config


def test_config_change_restarts_gateway_pods(prod: Recording, with_issuer: Recording) -> None:
    assert pod(prod)["metadata"]["annotations"] != pod(with_issuer)["metadata"]["annotations"]


def test_external_gateway_replaces_ours(external_gateway: Recording) -> None:
    assert not [resource for resource in external_gateway.resources if "gateway" in resource.name]
    assert not [resource for resource in external_gateway.resources if resource.name == "scan-api-pods"]
    assert "api_users" not in external_gateway.outputs


def test_outputs_describe_authentication(prod: Recording, with_issuer: Recording) -> None:
    assert "X-User-ID" in prod.outputs["api_users"]
    assert "X-User-ID: u1" in prod.outputs["curl_examples"]
    assert "https://issuer.example" in with_issuer.outputs["api_users"]
    posts = [line for line in with_issuer.outputs["curl_examples"].splitlines() if "/classify" in line]
    assert all('-H "Authorization: Bearer $TOKEN"' in line and "X-User-ID" not in line for line in posts)
