"""Eco²'s Alertmanager, and the replicas that keep alerting available when a node fails."""

from collections.abc import Iterator

import pulumi

from ...config.settings import Settings
from ...library.kubernetes import priority
from ...library.kubernetes.flows import Flow, pods_of
from ...library.monitoring import alertmanager
from ...library.monitoring.prometheus import PORT
from ...library.monitoring.targets import PROMETHEUS
from ..namespaces import MONITORING


def monitoring_replica_count(config: Settings) -> int:
    """Returns the number of pods for each of Prometheus and Alertmanager."""
    return 2 if config.availability.high else 1


def list_network_flows(config: Settings) -> Iterator[Flow]:
    if config.monitoring.operator and monitoring_replica_count(config) > 1:
        # The Prometheus pods scrape each other.
        prometheus = pods_of(MONITORING, PROMETHEUS, PROMETHEUS)
        yield Flow(prometheus, prometheus, (PORT,))
    if receivers := config.alerting.receivers:
        yield from alertmanager.list_network_flows(MONITORING, receivers, monitoring_replica_count(config))


def declare_alertmanager(config: Settings, opts: pulumi.ResourceOptions) -> None:
    """Declares Alertmanager if a receiver is set."""
    if receivers := config.alerting.receivers:
        args = alertmanager.AlertmanagerArgs(
            namespace=MONITORING,
            receivers=receivers,
            replicas=monitoring_replica_count(config),
            version=config.alerting.version,
            images=config.images,
            storage=priority.with_default_priority_class(config.storage),
            avoid_domain=config.rabbitmq.node_domain,
            release=config.monitoring.release,
            runbooks=config.alerts.runbooks,
        )
        alertmanager.Alertmanager(args, opts)
