"""The services that Prometheus scrapes, for both their ServiceMonitors and their network flows."""

from ..application import topology
from ..config.settings import Settings
from ..library.kubernetes.probes import METRICS, Port
from . import gateway, scan
from .declared import list_running_services

_OWN_PORTS = {gateway.SERVICE: gateway.METRICS, scan.API: scan.HTTP}


def list_metrics_ports(config: Settings) -> list[tuple[topology.Service, Port]]:
    """Returns each running service that serves metrics, with their port."""
    services = list_running_services(config)
    return [(service, _OWN_PORTS.get(service.name, METRICS)) for service in services if service.measured]
