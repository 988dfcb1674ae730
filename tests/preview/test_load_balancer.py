"""An update removes the API's deployed load balancer only if the stack asks for that."""

from pathlib import Path

from tests.common.recording import ENCRYPTED
from tests.common.stacks import UNSET
from tests.preview.offline_stack import UP, offline_stack

PROGRAM = """
from pulumi_kubernetes.core.v1 import Service
from infra.config import settings
from infra.services import api_service, gateway

exposure = api_service.build_service_exposure(
    settings.load().api, gateway.HTTP, on_aws=False, pods_end_tls=False, high_availability=False
)
Service("scan-api", metadata={"name": "scan-api", "namespace": "scan"}, spec={"type": exposure.type})
"""


def test_load_balancer_is_removed_only_on_request(tmp_path: Path) -> None:
    with offline_stack(tmp_path) as stack:

        def configure(**values: str) -> None:
            flags = {key: "--secret" if f"eco2:{key}" in ENCRYPTED else "--plaintext" for key in values}
            settings = (f"{flags[key]}=eco2:{key}={value}" for key, value in values.items())
            stack.pulumi("config", "set-all", *settings)

        def deployed_type() -> str:
            [service] = (resource for resource in stack.resources() if resource["type"].endswith(":Service"))
            return str(service["outputs"]["spec"]["type"])

        configure(**UNSET)
        stack.run("preview", PROGRAM)
        configure(apiServiceType="LoadBalancer", apiAllowAnonymous="true", apiAllowPlainHttp="true")
        stack.run(UP, PROGRAM)

        stack.pulumi("config", "rm", "eco2:apiServiceType")
        refused = stack.run(UP, PROGRAM, fails=True)
        assert "To keep the load balancer, set apiServiceType to LoadBalancer" in str(refused.diagnostics)
        assert deployed_type() == "LoadBalancer"

        configure(apiServiceType="ClusterIP")
        stack.run(UP, PROGRAM)
        stack.pulumi("config", "rm", "eco2:apiServiceType")
        stack.run(UP, PROGRAM)
        assert deployed_type() == "ClusterIP"
