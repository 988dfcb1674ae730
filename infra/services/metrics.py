"""The services that Prometheus scrapes, for both their ServiceMonitors and their network flows."""

from ..application import topology
from ..library.kubernetes.probes import METRICS
from . import gateway, scan

_OWN_PORTS = {gateway.SERVICE: gateway.METRICS, scan.API: scan.HTTP}

PORTS = {service: _OWN_PORTS.get(service.name, METRICS) for service in topology.ALL_SERVICES if service.measured}
"""Maps each service that serves metrics to their port."""
