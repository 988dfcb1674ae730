"""Records the API's Service with different settings."""

import pulumi
import pytest

from infra.config import settings
from infra.config.services import ApiSettings
from infra.library.kubernetes.workload import Exposure
from infra.services import api_service, gateway
from tests.common.recording import RecordedResource, Recording, record
from tests.common.stacks import stack_config

AWS = "service.beta.kubernetes.io/aws-load-balancer-"
ARN = "arn:aws:acm:ap-northeast-2:123456789012:certificate/0a1b2c3d-0000-4000-8000-000000000000"
OFFICE = "203.0.113.0/24"
PRIVATE = ["10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", "100.64.0.0/10"]
INTERNAL = {"apiLoadBalancerScheme": "internal"}
WITHOUT_AWS = {"awsClusterName": ""}
BALANCED = {"apiServiceType": "LoadBalancer"}
OPEN = BALANCED | {"apiAllowAnonymous": "true", "apiAllowPlainHttp": "true"}


def service(stack: Recording) -> RecordedResource:
    return stack.one("Service", "scan-api", "scan")


def exposure(*, pods_end_tls: bool = False, **overlay: object) -> Exposure:
    """Returns the exposure of prod with a load balancer. This saves the second that recording the stack takes."""
    config = stack_config("prod", **BALANCED | overlay)
    read = []
    record(lambda: read.append(settings.read(ApiSettings)), config)
    on_aws = bool(config["eco2:awsClusterName"])
    return api_service.build_service_exposure(
        read[0], gateway.HTTP, on_aws=on_aws, pods_end_tls=pods_end_tls, high_availability=False
    )


def aws_annotations(of: Recording | Exposure) -> dict[str, str]:
    annotations = of.annotations if isinstance(of, Exposure) else service(of).metadata["annotations"]
    return {name.removeprefix(AWS): value for name, value in annotations.items() if name.startswith(AWS)}


def warnings(monkeypatch: pytest.MonkeyPatch, **overlay: object) -> list[str]:
    warnings: list[str] = []
    monkeypatch.setattr(pulumi.log, "warn", warnings.append)
    record(settings.load, stack_config("prod", **{"highAvailability": True} | OPEN | overlay))
    return warnings
