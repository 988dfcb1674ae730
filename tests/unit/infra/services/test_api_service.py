"""Tests the public Service: its allowed clients, its TLS, and the related warnings and policies."""

import json

import pytest

from infra.config import settings
from infra.config.gateway import has_internal_load_balancer
from infra.config.services import ApiSettings
from infra.library.kubernetes.flows import Addresses, Namespace
from infra.library.kubernetes.load_balancers import INTERNAL_ANNOTATIONS
from infra.library.kubernetes.workload import Exposure
from infra.services import api_service, gateway
from infra.services.flows import API, GATEWAY, PROMETHEUS
from tests.common.infra.api_service import (
    ARN,
    AWS,
    BALANCED,
    INTERNAL,
    OFFICE,
    PRIVATE,
    WITHOUT_AWS,
    aws_annotations,
    exposure,
    warnings,
)
from tests.common.infra.network import flow_table
from tests.common.policies.network import FOR_ANYBODY, RANGES, SERVER, annotated
from tests.common.policies.pack import as_stack, changed, messages
from tests.common.recording import Recording, record
from tests.common.stacks import stack_config


def test_cluster_ip_service_admits_only_client_cidrs() -> None:
    inside = exposure(apiServiceType="ClusterIP", clientCidrs=OFFICE, apiLoadBalancerClass="example.com/lb")
    assert inside == Exposure(port=80, target=gateway.HTTP), (
        "Kubernetes rejects load balancer fields on a ClusterIP Service"
    )
    assert {row.client for row in flow_table(clientCidrs=OFFICE) if row.ports == (8080,) and row.server == GATEWAY} == {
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
def test_aws_ipv6_ranges_need_dualstack(overlay: dict[str, str], has_ipv6: bool) -> None:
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
def test_policy_requires_tokens_of_a_load_balancer_with_wide_ranges(overlay: dict[str, str], is_open: bool) -> None:
    exposed = exposure(**overlay)
    balanced = changed(annotated(dict(exposed.annotations)), RANGES, list(exposed.source_ranges))
    assert bool(messages("require-tokens", balanced, SERVER, FOR_ANYBODY)) == is_open


@pytest.mark.parametrize(
    ("overlay", "annotations", "is_internal"),
    [
        (INTERNAL, {}, True),
        (INTERNAL, {f"{AWS}scheme": "internet-facing"}, False),
        (INTERNAL, {f"{AWS}internal": False}, False),
        (INTERNAL | WITHOUT_AWS, {}, False),
        (INTERNAL | WITHOUT_AWS | {"apiLoadBalancerClass": "eks.amazonaws.com/nlb"}, {}, True),
        ({}, {f"{AWS}internal": True}, True),
        ({}, {f"{AWS}scheme": "internal"}, False),
        ({"apiLoadBalancerClass": "service.k8s.aws/nlb"}, {f"{AWS}scheme": "internal"}, True),
        ({"apiLoadBalancerClass": "service.k8s.aws/nlb"}, {}, False),
        ({}, {"networking.gke.io/load-balancer-type": "Internal"}, False),
        *((WITHOUT_AWS, {name: value}, True) for name, value in INTERNAL_ANNOTATIONS.items()),
    ],
)
def test_settings_and_policy_agree_on_internal_load_balancers(
    overlay: dict[str, str], annotations: dict[str, object], is_internal: bool, prod: Recording
) -> None:
    on_aws = "awsClusterName" not in overlay
    read = []
    config = stack_config("prod", **BALANCED, **overlay, apiServiceAnnotations=json.dumps(annotations))
    record(lambda: read.append(settings.read(ApiSettings)), config)
    assert has_internal_load_balancer(read[0], on_aws=on_aws) == is_internal

    exposed = api_service.build_service_exposure(
        read[0], gateway.HTTP, on_aws=on_aws, pods_end_tls=False, high_availability=False
    )
    balanced = changed(annotated(dict(exposed.annotations)), RANGES, [])
    balanced = changed(balanced, "spec.loadBalancerClass", exposed.load_balancer_class)
    cloud = [resource for resource in as_stack(prod).resources if on_aws and resource.type.startswith("aws:")]
    assert bool(messages("require-tokens", balanced, SERVER, FOR_ANYBODY, *cloud)) != is_internal


@pytest.mark.parametrize(
    ("overlay", "is_told"),
    [
        ({"clientCidrs": "10.0.0.0/16"}, True),
        ({"clientCidrs": "10.0.0.0/16", "apiLoadBalancerScheme": "internal"}, False),
        ({"clientCidrs": f"10.0.0.0/16,{OFFICE}"}, False),
    ],
)
def test_node_ranges_in_client_cidrs_get_warning(
    overlay: dict[str, str], is_told: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    assert any("balancer in nodeCidrs" in warning for warning in warnings(monkeypatch, **overlay)) == is_told


def test_only_external_gateway_may_call_api() -> None:
    rows = flow_table(gatewayNamespace="ingress")
    assert {row.client for row in rows if row.server == API} == {Namespace("ingress"), PROMETHEUS}


def test_default_annotations_do_not_replace_load_balancer() -> None:
    exposed = exposure()
    assert exposed == Exposure(port=80, target=gateway.HTTP, type="LoadBalancer", annotations=exposed.annotations)
    assert aws_annotations(exposed) == {
        "cross-zone-load-balancing-enabled": "true",
        "connection-draining-enabled": "true",
        "connection-draining-timeout": "120",
        "connection-idle-timeout": "90",
        "target-group-attributes": "deregistration_delay.timeout_seconds=120",
    }


def test_classic_load_balancer_uses_tls_to_gateway() -> None:
    exposed = exposure(pods_end_tls=True, apiCertificateArn=ARN, apiLoadBalancerScheme="internal")
    expected = {
        "backend-protocol": "ssl",
        "ssl-negotiation-policy": "ELBSecurityPolicy-TLS-1-2-2017-01",
        "scheme": "internal",
        "internal": "true",
    }
    assert aws_annotations(exposed).items() >= expected.items()


def test_user_annotations_override_defaults_as_strings() -> None:
    overrides = {
        f"{AWS}connection-idle-timeout": 300,
        f"{AWS}connection-draining-enabled": False,
        "example.com/a": "b,c",
    }
    annotations = exposure(apiServiceAnnotations=overrides).annotations
    assert [annotations[name] for name in overrides] == ["300", "false", "b,c"]
