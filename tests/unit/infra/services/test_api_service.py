"""Tests the public Service: its allowed clients, its TLS, and the related warnings and policies."""

import json
from typing import Any

import pulumi
import pytest

from infra.config import settings
from infra.config.services import Api
from infra.library.checks import SettingsError
from infra.library.kubernetes.flows import Addresses, Namespace
from infra.library.kubernetes.workload import Exposure
from infra.services import _api_service, gateway
from infra.services.flows import API, GATEWAY, PROMETHEUS
from tests.unit.conftest import Made, Recording, record, run_stack, stack_config
from tests.unit.infra.services.test_network import table
from tests.unit.policies.conftest import as_stack, changed, messages, rule, stopped_by
from tests.unit.policies.test_network import FOR_ANYBODY, RANGES, SERVER, annotated

AWS = "service.beta.kubernetes.io/aws-load-balancer-"
ARN = "arn:aws:acm:ap-northeast-2:123456789012:certificate/0a1b2c3d-0000-4000-8000-000000000000"
OFFICE = "203.0.113.0/24"
PRIVATE = ["10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", "100.64.0.0/10"]
ISSUER = {"authIssuer": "https://i.example", "authAudience": "eco2", "authJwksUri": "https://i.example/jwks.json"}
AS_DOCUMENTED = ISSUER | {
    "apiCertificateArn": ARN,
    "apiUrl": "https://api.example.com/",
    "apiLoadBalancerClass": "service.k8s.aws/nlb",
    "apiLoadBalancerScheme": "internet-facing",
    "userOpenScans": "5",
    "userScansPerDay": "200",
    "highAvailability": True,
}
WITH_SECRET = {"gatewayTlsSecret": "gateway-tls"}


def service(stack: Recording) -> Made:
    return stack.one("Service", "scan-api", "scan")


def exposure(*, pods_end_tls: bool = False, **overlay: object) -> Exposure:
    """Returns the exposure of prod with these settings. This saves the second that recording the whole stack takes."""
    config, read = stack_config("prod", **overlay), []
    record(lambda: read.append(settings.read(Api)), config)
    on_aws = bool(config["eco2:awsClusterName"])
    return _api_service.exposure(read[0], gateway.HTTP, on_aws=on_aws, pods_end_tls=pods_end_tls)


def of_aws(of: Recording | Exposure) -> dict[str, str]:
    annotations = of.annotations if isinstance(of, Exposure) else service(of).metadata["annotations"]
    return {name.removeprefix(AWS): value for name, value in annotations.items() if name.startswith(AWS)}


def admitted(stack: Recording, pods: str) -> dict[int, list[str]]:
    """Returns the CIDRs that the pods' NetworkPolicy allows, by port."""
    rules = stack.one("NetworkPolicy", pods, "scan").spec["ingress"]
    return {
        port["port"]: [peer["ipBlock"]["cidr"] for peer in rule["from"]]
        for rule in rules
        for port in rule["ports"]
        if "ipBlock" in rule["from"][0]
    }


def warnings(monkeypatch: pytest.MonkeyPatch, **overlay: object) -> list[str]:
    told: list[str] = []
    monkeypatch.setattr(pulumi.log, "warn", told.append)
    record(settings.load, stack_config("prod", **{"highAvailability": True} | overlay))
    return told


def test_the_load_balancer_chooses_the_clients_and_the_pods_admit_nodes_and_balancer() -> None:
    stack = run_stack("prod", clientCidrs=f"{OFFICE}, 198.51.100.7")
    assert service(stack).spec["loadBalancerSourceRanges"] == [OFFICE, "198.51.100.7/32"]
    assert admitted(stack, "gateway") == {8080: [OFFICE, "198.51.100.7/32", *PRIVATE]}


def test_without_a_load_balancer_the_pods_admit_the_clients_alone() -> None:
    inside = exposure(apiServiceType="ClusterIP", clientCidrs=OFFICE, apiLoadBalancerClass="example.com/lb")
    assert inside == Exposure(port=80, target=gateway.HTTP), "Kubernetes refuses a load balancer's fields"
    assert {row.client for row in table(client_cidrs=OFFICE) if row.ports == (8080,) and row.server == GATEWAY} == {
        Addresses((OFFICE,))
    }


@pytest.mark.parametrize(
    ("overlay", "has_ipv6"),
    [
        ({}, False),
        ({"apiServiceAnnotations": json.dumps({f"{AWS}ip-address-type": "dualstack"})}, True),
        ({"awsClusterName": ""}, True),
    ],
)
def test_a_load_balancer_of_aws_gets_ipv6_ranges_only_if_it_has_ipv6(overlay: dict[str, str], has_ipv6: bool) -> None:
    ranges = exposure(clientCidrs=f"{OFFICE},2001:db8::/32", **overlay).source_ranges
    assert ranges == ((OFFICE, "2001:db8::/32") if has_ipv6 else (OFFICE,))


@pytest.mark.parametrize(
    ("overlay", "is_open"),
    [
        ({}, True),
        ({"clientCidrs": OFFICE}, False),
        ({"clientCidrs": ",".join(PRIVATE)}, False),
        ({"clientCidrs": "0.0.0.0/1,128.0.0.0/1"}, True),
        ({"clientCidrs": f"{OFFICE},2000::/3", "awsClusterName": ""}, True),
        ({"clientCidrs": "2001:db8::/32"}, True),
        ({"clientCidrs": OFFICE, "apiServiceAnnotations": json.dumps({f"{AWS}security-groups": "sg-1"})}, True),
    ],
)
def test_warning_and_policy_agree_on_whether_anybody_gets_in_without_a_token(
    overlay: dict[str, str], is_open: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    exposed = exposure(**overlay)
    balanced = changed(annotated(dict(exposed.annotations)), RANGES, list(exposed.source_ranges))
    assert bool(messages("require-tokens", balanced, SERVER, FOR_ANYBODY)) == is_open
    assert (settings.OPEN_TO_ANYBODY in warnings(monkeypatch, **overlay)) == is_open


@pytest.mark.parametrize(
    ("overlay", "is_told"),
    [
        ({"clientCidrs": "10.0.0.0/16"}, True),
        ({"clientCidrs": "10.0.0.0/16", "apiLoadBalancerScheme": "internal"}, False),
        ({"clientCidrs": f"10.0.0.0/16,{OFFICE}"}, False),
    ],
)
def test_who_lists_the_nodes_as_clients_is_told_that_the_internet_stays_out(
    overlay: dict[str, str], is_told: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    assert any("balancer in nodeCidrs" in told for told in warnings(monkeypatch, **overlay)) == is_told


def test_only_the_gateway_of_the_cluster_may_call_the_api() -> None:
    rows = table(gateway_namespace="ingress")
    assert {row.client for row in rows if row.server == API} == {Namespace("ingress"), PROMETHEUS}


def test_a_load_balancer_beside_the_gateway_of_the_cluster_is_told(monkeypatch: pytest.MonkeyPatch) -> None:
    [told] = warnings(monkeypatch, gatewayNamespace="ingress", clientCidrs=OFFICE)
    assert "is unusable" in told
    assert not warnings(monkeypatch, gatewayNamespace="ingress", apiServiceType="ClusterIP")


def test_by_default_aws_is_told_nothing_that_takes_another_load_balancer(prod: Recording) -> None:
    assert service(prod).spec.keys() == {"type", "selector", "ports"}
    assert service(prod).spec["ports"] == [{"name": "http", "port": 80, "targetPort": "http"}]
    assert of_aws(prod) == {
        "cross-zone-load-balancing-enabled": "true",
        "connection-draining-enabled": "true",
        "connection-draining-timeout": "120",
        "connection-idle-timeout": "90",
        "target-group-attributes": "deregistration_delay.timeout_seconds=120",
    }


def test_a_certificate_at_the_load_balancer_takes_the_place_of_port_80() -> None:
    stack = run_stack("prod", **AS_DOCUMENTED)
    assert service(stack).spec["ports"] == [{"name": "http", "port": 443, "targetPort": "http"}]
    assert service(stack).spec["loadBalancerClass"] == "service.k8s.aws/nlb"
    wanted = {"ssl-cert": ARN, "backend-protocol": "tcp", "scheme": "internet-facing"}
    assert of_aws(stack).items() >= wanted.items()
    assert "TLS13" in of_aws(stack)["ssl-negotiation-policy"]
    assert "internal" not in of_aws(stack)
    assert stack.outputs["api_url"] == "https://api.example.com"
    assert "https://api.example.com/classify/async" in stack.outputs["curl_examples"]
    assert stack.outputs["api_address"] == "scan-api.scan.svc"
    assert stack.outputs["api_port_forward"].endswith(" 8080:443")


def test_with_a_secret_clients_reach_the_gateways_tls_and_nothing_else() -> None:
    stack = run_stack("prod", **WITH_SECRET)
    assert service(stack).spec["ports"] == [{"name": "https", "port": 443, "targetPort": "https"}]
    assert admitted(stack, "gateway") == {8443: ["0.0.0.0/0"]}
    assert admitted(stack, "scan-api") == {}
    assert stack.outputs["api_url"] == "https://scan-api.scan.svc"
    assert stack.outputs["api_port_forward"].endswith(" 8443:443")


def test_a_stack_with_a_secret_passes_the_policies_once_it_names_the_secret() -> None:
    stack = as_stack(run_stack("prod", **WITH_SECRET))
    assert stopped_by(stack, "prod").keys() == {"require-secrets-of-pods"}
    assert not messages("require-secrets-of-pods", *stack.resources, given=["scan/gateway-tls"])


def test_an_internal_classic_load_balancer_passes_requests_on_by_tls_to_a_gateway_that_has_it() -> None:
    exposed = exposure(pods_end_tls=True, apiCertificateArn=ARN, apiLoadBalancerScheme="internal")
    wanted = {
        "backend-protocol": "ssl",
        "ssl-negotiation-policy": "ELBSecurityPolicy-TLS-1-2-2017-01",
        "scheme": "internal",
        "internal": "true",
    }
    assert of_aws(exposed).items() >= wanted.items()


@pytest.mark.parametrize(("overlay", "is_plain"), [({}, True), (AS_DOCUMENTED, False), (WITH_SECRET, False)])
def test_a_public_service_without_tls_gets_a_warning_and_an_advisory_finding(
    overlay: dict[str, str], is_plain: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    assert rule("require-tls").level.value == "advisory", "it must not stop a stack whose file does not name it"
    assert bool(messages("require-tls", *as_stack(run_stack("prod", **overlay)).resources)) == is_plain
    assert any("plain HTTP" in told for told in warnings(monkeypatch, **overlay)) == is_plain


def test_the_documented_settings_for_production_leave_nothing_to_warn_of(monkeypatch: pytest.MonkeyPatch) -> None:
    stack = run_stack("prod", **AS_DOCUMENTED)
    assert not stopped_by(as_stack(stack), "prod") | stopped_by(as_stack(stack), "prod", "advisory")
    assert not messages("require-tokens", *as_stack(stack).resources), "also without the exception of prod.json"
    assert not warnings(monkeypatch, **AS_DOCUMENTED)


def test_the_api_has_limits_for_users_only_where_they_are_set(prod: Recording) -> None:
    def limits(stack: Recording) -> dict[str, str]:
        [container] = stack.one("Deployment", "scan-api").spec["template"]["spec"]["containers"]
        return {entry["name"]: entry["value"] for entry in container["env"] if entry["name"].startswith("USER_")}

    assert limits(prod) == {"USER_OPEN_SCANS": "0", "USER_SCANS_PER_DAY": "0"}
    assert limits(run_stack("prod", **AS_DOCUMENTED)) == {"USER_OPEN_SCANS": "5", "USER_SCANS_PER_DAY": "200"}


def test_annotations_of_the_user_are_text_and_have_the_last_word() -> None:
    given = {f"{AWS}connection-idle-timeout": 300, f"{AWS}connection-draining-enabled": False, "example.com/a": "b,c"}
    annotations = exposure(apiServiceAnnotations=given).annotations
    assert [annotations[name] for name in given] == ["300", "false", "b,c"]


@pytest.mark.parametrize(
    ("overlay", "message"),
    [
        ({"apiCertificateArn": "0a1b2c3d"}, "must be the ARN of a certificate"),
        ({"apiCertificateArn": ARN, "apiServiceType": "ClusterIP"}, "needs apiServiceType LoadBalancer"),
        ({"apiCertificateArn": ARN, "gatewayNamespace": "ingress"}, "apiCertificateArn is for the stack's own gateway"),
        ({**WITH_SECRET, "gatewayNamespace": "ingress"}, "gatewayTlsSecret is for the stack's own gateway"),
        ({"corsOrigins": "https://a.example", "gatewayNamespace": "ingress"}, "corsOrigins is for the stack's own"),
        ({"gatewayTlsSecret": "scan/gateway-tls"}, "must be the name of a Secret in the namespace scan"),
        ({**WITH_SECRET, "apiUrl": "http://api.example.com"}, "apiUrl must start with https://"),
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
        ({"userOpenScans": -1}, "0 or more"),
    ],
)
def test_what_cannot_work_is_refused_with_its_reason(overlay: dict[str, Any], message: str) -> None:
    with pytest.raises(SettingsError, match=message):
        record(settings.load, stack_config("prod", **overlay))
