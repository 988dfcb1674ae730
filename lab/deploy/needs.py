"""What a stack asks of the lab beyond the usual. None of it is built or started for a stack that does not ask."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from infra._cli import program_code
from infra._cli.stack_file import read
from lab.builder import images, tools
from lab.deploy import stack_file
from lab.deploy.workspace import secrets_file
from lab.layout import TOPOLOGY_OPERATOR_NEXT, Checkout


@dataclass(frozen=True, kw_only=True)
class Needs:
    """Of one stack."""

    high_availability: bool = False
    """More nodes, and CloudNativePG."""
    postgres: bool = False
    """CloudNativePG, for a program of the library."""
    keda: bool = False
    metrics_server: bool = False
    alertmanager: bool = False
    next_topology_operator: bool = False
    """The newest topology operator, in place of the default one."""
    bucket: str = ""
    """The bucket for its backups, if it has any."""

    @property
    def tools(self) -> list[str]:
        """Names of the optional tools."""
        wanted = {
            tools.CLOUDNATIVE_PG: self.high_availability or self.postgres,
            tools.KEDA: self.keda,
            tools.METRICS_SERVER: self.metrics_server,
            TOPOLOGY_OPERATOR_NEXT: self.next_topology_operator,
        }
        return [name for name, is_wanted in wanted.items() if is_wanted]

    @property
    def images(self) -> list[str]:
        """Names of the images that are built on request."""
        return [
            *(images.CLOUDNATIVE_PG if self.high_availability or self.postgres else ()),
            *(images.KEDA if self.keda else ()),
            *([images.METRICS_SERVER] if self.metrics_server else ()),
            *([images.ALERTMANAGER] if self.alertmanager else ()),
            *([TOPOLOGY_OPERATOR_NEXT] if self.next_topology_operator else ()),
            *([images.S3] if self.bucket else ()),
        ]


def needs_of(checkout: Checkout, stack: str, own: Mapping[str, Any], settings: Mapping[str, str]) -> Needs:
    """``own`` is the stack's file, ``settings`` are laid over it. Raises ``LabError``."""
    secrets = secrets_file(checkout, stack)
    has_receiver = secrets.exists() and bool(stack_file.receivers(read(secrets)))
    deployed = checkout.stack_file(stack)
    had_image = deployed.exists() and stack_file.has_labs_alertmanager(read(deployed))
    scalers = program_code.scalers(checkout.project)
    return Needs(
        high_availability=stack_file.is_highly_available(own, settings),
        postgres=program_code.names(checkout.project, "PostgreSQL"),
        keda=stack_file.scales_by("keda", own, settings) or "keda" in scalers,
        metrics_server=stack_file.scales_by("hpa", own, settings) or "hpa" in scalers,
        alertmanager=has_receiver or had_image or settings.get("alertmanagerImage") == images.ALERTMANAGER,
        next_topology_operator=stack_file.asks_for_next_topology_operator(settings),
        bucket=stack_file.backup_bucket(own, settings),
    )
