"""Tests who may reach the API by default, and which load balancers the program refuses."""

import json
from typing import Any

import grpc
import pytest

from app.gateway.hosts import Hosts
from infra.config import exposure, settings
from infra.config.gateway import GatewaySettings
from infra.library.engine.errors import SettingsError
from tests.common.infra.api_service import ARN, AWS, BALANCED, INTERNAL, OFFICE, OPEN, WITHOUT_AWS
from tests.common.infra.gateway import ISSUER
from tests.common.recording import Recording, record
from tests.common.stacks import stack_config

TLS = {"apiCertificateArn": ARN}
ANONYMOUS, PLAIN = "apiAllowAnonymous", "apiAllowPlainHttp"
SERVICE_NAMES = ("scan-api", "scan-api.scan", "scan-api.scan.svc", "scan-api.scan.svc.cluster.local")


class AccessDenied(grpc.RpcError):
    def details(self) -> str:
        return "access denied"


def load(**overlay: Any) -> None:
    record(settings.load, stack_config("prod", **overlay))


def hosts(**overlay: Any) -> Hosts:
    read = []
    record(lambda: read.append(settings.read(GatewaySettings)), stack_config("prod", **overlay))
    return read[0].list_hosts("scan-api", "scan")


@pytest.mark.parametrize("name", ["gateway", "scan-api"])
def test_shipped_stacks_admit_no_client(each_stack: Recording, name: str) -> None:
    assert each_stack.one("Service", "scan-api", "scan").spec["type"] == "ClusterIP"
    peers = [peer for rule in each_stack.one("NetworkPolicy", name, "scan").spec["ingress"] for peer in rule["from"]]
    clients = {peer["podSelector"]["matchLabels"]["app.kubernetes.io/component"] for peer in peers}
    assert clients == {"prometheus", "gateway"} - {name}


def test_shipped_stacks_refuse_other_hosts_with_the_name_of_the_setting(each_stack: Recording) -> None:
    assert "add the host to eco2:allowedHosts" in each_stack.one("ConfigMap", "gateway").inputs["data"]["envoy.json"]


@pytest.mark.parametrize(
    ("overlay", "names", "any_address"),
    [
        ({}, (), False),
        ({"allowedHosts": "A.example, *.b.example"}, ("a.example", "*.b.example"), False),
        ({"clientCidrs": OFFICE, "apiUrl": "http://api.example:81"}, ("api.example", *SERVICE_NAMES), True),
        (BALANCED | {"clientCidrs": OFFICE}, (*SERVICE_NAMES, "*.amazonaws.com", "*.amazonaws.com.cn"), True),
        (OPEN, (*SERVICE_NAMES, "*"), True),
    ],
)
def test_hosts_follow_the_admitted_clients(overlay: dict[str, str], names: tuple[str, ...], any_address: bool) -> None:
    assert hosts(**overlay) == Hosts(names=names, any_address=any_address, setting="eco2:allowedHosts")


@pytest.mark.parametrize(
    ("overlay", "missing"),
    [
        ({}, {ANONYMOUS, PLAIN}),
        (ISSUER, {PLAIN}),
        (TLS, {ANONYMOUS}),
        ({ANONYMOUS: True}, {PLAIN}),
        ({PLAIN: True}, {ANONYMOUS}),
        ({"clientCidrs": OFFICE}, {ANONYMOUS, PLAIN}),
        ({"clientCidrs": "10.0.0.0/8"}, {ANONYMOUS, PLAIN}),
        (INTERNAL | WITHOUT_AWS, {ANONYMOUS, PLAIN}),
        (INTERNAL | {"apiServiceAnnotations": json.dumps({f"{AWS}scheme": "internet-facing"})}, {ANONYMOUS, PLAIN}),
    ],
)
def test_public_load_balancer_needs_an_issuer_and_tls(overlay: dict[str, Any], missing: set[str]) -> None:
    with pytest.raises(SettingsError, match="the internet may reach it") as refusal:
        load(**BALANCED, **overlay)
    assert {key for key in (ANONYMOUS, PLAIN) if key in str(refusal.value)} == missing
    load(**BALANCED, **overlay, **dict.fromkeys(missing, True))


@pytest.mark.parametrize(
    "overlay",
    [ISSUER | TLS, ISSUER | {"gatewayTlsSecret": "tls"}, INTERNAL | ISSUER, INTERNAL | {"clientCidrs": "10.1.0.0/16"}],
)
def test_protected_load_balancer_needs_no_exception(overlay: dict[str, str]) -> None:
    load(**BALANCED, **overlay)


@pytest.mark.parametrize(
    ("overlay", "message"),
    [
        (BALANCED | INTERNAL, "list the clients that you trust in clientCidrs"),
        (OPEN | {"gatewayNamespace": "ingress"}, "would bypass the gateway"),
        ({"allowedHosts": "https://a.example"}, "allowedHosts: 'https://a.example' is not a hostname"),
        ({"allowedHosts": "a.example", "gatewayNamespace": "ingress"}, "allowedHosts is for the stack's own gateway"),
    ],
)
def test_unsafe_or_invalid_access_settings_are_refused(overlay: dict[str, str], message: str) -> None:
    with pytest.raises(SettingsError, match=message):
        load(**overlay)


def test_unreadable_state_needs_an_explicit_service_type(monkeypatch: pytest.MonkeyPatch) -> None:
    """tests/preview/test_load_balancer.py reads a real state."""

    def fail() -> None:
        raise AccessDenied

    monkeypatch.setattr(exposure, "has_engine", lambda: True)
    monkeypatch.setattr(exposure, "create_state_reader", lambda: fail)
    with pytest.raises(SettingsError, match=r"state cannot be read .* \(access denied\)"):
        load()
    load(apiServiceType="ClusterIP")
