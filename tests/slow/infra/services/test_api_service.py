"""Tests the public Service with TLS, a load balancer and limits on its clients."""

from typing import Any

import pytest

from infra.config import settings
from infra.library.engine.errors import SettingsError
from tests.common.infra import variants
from tests.common.infra.api_service import (
    ARN,
    AWS,
    OFFICE,
    OPEN,
    PRIVATE,
    aws_annotations,
    service,
    warnings,
)
from tests.common.policies.pack import as_stack, messages, rule, violations_by_rule
from tests.common.recording import Recording, record
from tests.common.stacks import run_stack, stack_config

ISSUER = {"authIssuer": "https://i.example", "authAudience": "eco2", "authJwksUri": "https://i.example/jwks.json"}
AS_DOCUMENTED = ISSUER | {
    "apiServiceType": "LoadBalancer",
    "apiCertificateArn": ARN,
    "apiUrl": "https://api.example.com/",
    "apiLoadBalancerClass": "service.k8s.aws/nlb",
    "apiLoadBalancerScheme": "internet-facing",
    "userScansPerDay": "200",
    "highAvailability": True,
}


def allowed_cidrs(stack: Recording, pods: str) -> dict[int, list[str]]:
    """Returns the CIDRs that the pods' NetworkPolicy allows, by port."""
    rules = stack.one("NetworkPolicy", pods, "scan").spec["ingress"]
    return {
        port["port"]: [peer["ipBlock"]["cidr"] for peer in rule["from"]]
        for rule in rules
        for port in rule["ports"]
        if "ipBlock" in rule["from"][0]
    }


def test_load_balancer_filters_clients_and_pods_admit_nodes() -> None:
    stack = run_stack("prod", **variants.LOAD_BALANCER_CONTROLLER)
    assert service(stack).spec["loadBalancerSourceRanges"] == [OFFICE, "198.51.100.7/32"]
    assert allowed_cidrs(stack, "gateway") == {8080: [OFFICE, "198.51.100.7/32", *PRIVATE]}


def test_load_balancer_certificate_replaces_port_80() -> None:
    stack = run_stack("prod", **AS_DOCUMENTED)
    assert service(stack).spec["ports"] == [{"name": "http", "port": 443, "targetPort": "http"}]
    assert service(stack).spec["loadBalancerClass"] == "service.k8s.aws/nlb"
    expected = {"ssl-cert": ARN, "backend-protocol": "tcp", "scheme": "internet-facing"}
    assert aws_annotations(stack).items() >= expected.items()
    assert "TLS13" in aws_annotations(stack)["ssl-negotiation-policy"]
    assert "internal" not in aws_annotations(stack)
    assert stack.outputs["api_url"] == "https://api.example.com"
    assert "https://api.example.com/classify/async" in stack.outputs["curl_examples"]
    assert stack.outputs["api_address"] == "scan-api.scan.svc"
    assert stack.outputs["api_port_forward"].endswith(" 8080:443")


def test_tls_secret_exposes_only_https() -> None:
    stack = run_stack("prod", **variants.GATEWAY_TLS)
    assert service(stack).spec["ports"] == [{"name": "https", "port": 443, "targetPort": "https"}]
    assert allowed_cidrs(stack, "gateway") == {8443: ["0.0.0.0/0"]}
    assert allowed_cidrs(stack, "scan-api") == {}
    assert stack.outputs["api_url"] == "https://scan-api.scan.svc"
    assert stack.outputs["api_port_forward"].endswith(" 8443:443")


def test_tls_secret_passes_policies_once_declared() -> None:
    stack = as_stack(run_stack("prod", **variants.GATEWAY_TLS))
    assert violations_by_rule(stack, "prod").keys() == {"require-secrets-of-pods", "forbid-public-services"}
    assert not messages("require-secrets-of-pods", *stack.resources, given=["scan/gateway-tls"])


@pytest.mark.parametrize(
    ("overlay", "is_plain"),
    [(variants.LOAD_BALANCER_CONTROLLER, True), (AS_DOCUMENTED, False), (variants.GATEWAY_TLS, False)],
)
def test_public_service_without_tls_gets_an_advisory_finding(overlay: dict[str, str], is_plain: bool) -> None:
    assert rule("require-tls").level.value == "advisory", "the rule must not block a stack by default"
    assert bool(messages("require-tls", *as_stack(run_stack("prod", **overlay)).resources)) == is_plain


def test_documented_prod_settings_give_no_warnings(monkeypatch: pytest.MonkeyPatch) -> None:
    stack = run_stack("prod", **AS_DOCUMENTED)
    violations = violations_by_rule(as_stack(stack), "prod") | violations_by_rule(as_stack(stack), "prod", "advisory")
    assert violations.keys() == {"forbid-public-services"}, "setup adds only this exemption for such a stack"
    assert not warnings(monkeypatch, **AS_DOCUMENTED)


def test_user_limits_reach_the_api(dev: Recording, prod: Recording) -> None:
    def limits(stack: Recording) -> dict[str, str]:
        [container] = stack.one("Deployment", "scan-api").spec["template"]["spec"]["containers"]
        return {entry["name"]: entry["value"] for entry in container["env"] if entry["name"].startswith("USER_")}

    assert limits(dev) == {"USER_OPEN_SCANS": "0", "USER_SCANS_PER_DAY": "0"}
    assert limits(prod) == {"USER_OPEN_SCANS": "5", "USER_SCANS_PER_DAY": "0"}
    assert limits(run_stack("prod", **AS_DOCUMENTED)) == {"USER_OPEN_SCANS": "5", "USER_SCANS_PER_DAY": "200"}


@pytest.mark.parametrize(
    ("overlay", "message"),
    [
        ({"apiCertificateArn": "0a1b2c3d"}, "must be the ARN of a certificate"),
        ({"apiCertificateArn": ARN, "apiServiceType": "ClusterIP"}, "needs apiServiceType LoadBalancer"),
        (
            {**OPEN, "apiCertificateArn": ARN, "gatewayNamespace": "ingress"},
            "apiCertificateArn is for the stack's own gateway",
        ),
        (
            {"gatewayTlsSecret": "gateway-tls", "gatewayNamespace": "ingress"},
            "gatewayTlsSecret is for the stack's own gateway",
        ),
        ({"corsOrigins": "https://a.example", "gatewayNamespace": "ingress"}, "corsOrigins is for the stack's own"),
        ({"gatewayTlsSecret": "scan/gateway-tls"}, "must be the name of a Secret in the namespace scan"),
        ({**variants.GATEWAY_TLS, "apiUrl": "http://api.example.com"}, "apiUrl must start with https://"),
        ({"apiUrl": "api.example.com"}, "apiUrl must be an address such as"),
        ({"apiUrl": "https://api.example.com/v1"}, "without a path"),
        ({"apiLoadBalancerScheme": "public"}, "internet-facing, internal"),
        ({"apiServiceAnnotations": "[]"}, "must be an object"),
        ({"apiServiceAnnotations": {"service": {"beta": "x"}}}, "not a valid annotation. Use: pulumi config set"),
        ({"apiServiceAnnotations": {"a b": "c"}}, "not a valid annotation"),
        ({"apiServiceAnnotations": {f"{AWS}ssl-cert": ARN}}, "Set apiCertificateArn instead"),
        ({"nodeCidrs": "10.0.0.1/8"}, "nodeCidrs: .* has host bits set"),
        ({"corsOrigins": "https://a.example,*"}, r"corsOrigins: '\*' is not an origin"),
        ({"authAudienceClaim": "azp"}, "aud, client_id"),
        ({"userOpenScans": -2}, "-1 or more"),
    ],
)
def test_invalid_exposure_settings_are_rejected(overlay: dict[str, Any], message: str) -> None:
    with pytest.raises(SettingsError, match=message):
        record(settings.load, stack_config("prod", **overlay))
