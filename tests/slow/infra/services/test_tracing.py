"""Tests that traced services get the collector's address and may reach it, but only if the setting is given."""

import pytest

from app import topology
from infra.library.engine.errors import SettingsError
from infra.library.kubernetes.flows import Addresses, Namespace, Pods
from tests.common.infra import variants
from tests.common.infra.gateway import upstreams
from tests.common.infra.network import flow_table, peers_and_ports
from tests.common.infra.services import ENVIRONMENTS, SETTINGS_CLASSES, env
from tests.common.infra.settings import load
from tests.common.recording import Recording
from tests.common.stacks import run_stack

ENDPOINT = variants.COLLECTOR
VARIABLE = "OTEL_EXPORTER_OTLP_ENDPOINT"
NAMES = sorted(service.name for service in topology.ALL_SERVICES if service.traced and service.namespace != "events")
TRACED_SERVICES = [name for name in NAMES if name in ENVIRONMENTS]
"""Envoy gets the endpoint from its configuration file. The other services get it from their environment."""


@pytest.fixture(scope="module")
def traced() -> Recording:
    return run_stack("dev", **variants.TRACED_AND_AUTOSCALED)


def collector_clients(stack: Recording) -> list[str]:
    return sorted(
        resource.metadata["name"]
        for resource in stack.of_kind("NetworkPolicy")
        for peer, ports in peers_and_ports(resource.spec, "Egress")
        if ports == (4318,)
        and peer == {"namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": "tracing"}}}
    )


def test_only_traced_services_may_reach_collector(traced: Recording) -> None:
    endpoints = {name: env(traced, name)[VARIABLE]["value"] for name in ENVIRONMENTS if VARIABLE in env(traced, name)}
    assert endpoints == dict.fromkeys(TRACED_SERVICES, ENDPOINT)
    assert upstreams(traced)["traces"] == ("collector.tracing.svc", 4318)
    assert collector_clients(traced) == NAMES
    for name in TRACED_SERVICES:
        assert VARIABLE.lower() in SETTINGS_CLASSES[name].model_fields, "the service does not read the variable"


def test_traced_services_cover_scan_pipeline() -> None:
    workers = ["reward-worker", "scan-api", "scan-worker", "users-worker", "webhook-worker"]
    assert ["character", "character-worker", *workers] == TRACED_SERVICES


def test_tracing_is_off_by_default(each_stack: Recording) -> None:
    assert not [name for name in ENVIRONMENTS if VARIABLE in env(each_stack, name)]
    assert "traces" not in upstreams(each_stack)
    opened = {
        port
        for resource in each_stack.of_kind("NetworkPolicy")
        for _, ports in peers_and_ports(resource.spec, "Egress")
        for port in ports
    }
    assert 4318 not in opened
    assert {flow for flow in flow_table(otlpCidrs="192.0.2.0/24")} == set(flow_table())


@pytest.mark.parametrize(
    ("endpoint", "port", "server"),
    [
        (ENDPOINT, 4318, Namespace("tracing")),
        ("http://collector.tracing.svc.cluster.local", 80, Namespace("tracing")),
        ("https://traces.example/otlp", 443, Addresses(("192.0.2.0/24",))),
        ("http://192.0.2.7:4318", 4318, Addresses(("192.0.2.0/24",))),
    ],
)
def test_collector_egress_follows_endpoint(endpoint: str, port: int, server: object) -> None:
    more = set(flow_table(otlpEndpoint=endpoint, otlpCidrs="192.0.2.0/24")) - set(flow_table())
    assert {(flow.server, flow.ports) for flow in more} == {(server, (port,))}
    assert sorted(flow.client.name for flow in more if isinstance(flow.client, Pods)) == NAMES


@pytest.mark.parametrize("endpoint", ["collector:4318", "grpc://collector:4317", "http://", "http:collector"])
def test_invalid_otlp_endpoint_is_rejected(endpoint: str) -> None:
    with pytest.raises(SettingsError, match=r"otlpEndpoint must be an address such as http://"):
        load(otlpEndpoint=endpoint)


@pytest.mark.parametrize("endpoint", ["https://me:secret@traces.example", "https://traces.example/?key=secret"])
def test_endpoint_with_credentials_is_rejected_without_echo(endpoint: str) -> None:
    with pytest.raises(SettingsError, match="must not contain a user, a password") as refused:
        load(otlpEndpoint=endpoint)
    assert "=secret" not in str(refused.value)
    assert ":secret" not in str(refused.value)


def test_invalid_otlp_cidrs_are_rejected() -> None:
    with pytest.raises(SettingsError, match="otlpCidrs"):
        load(otlpCidrs="nowhere")
