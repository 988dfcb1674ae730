"""Eco²'s namespaces."""

from dataclasses import dataclass

import pulumi

from ..application import topology
from ..library.kubernetes import namespaces, readiness_gates
from ..library.protection.lifting import unprotect_with
from ..library.protection.subjects import Subject
from ..library.rabbitmq.flows import OPERATORS_NAMESPACE

OPERATORS = OPERATORS_NAMESPACE
RABBITMQ = "rabbitmq"
REDIS = "redis"
POSTGRES = "postgres"
SCAN = "scan"
CHARACTER = "character"
AUTH = "auth"
EVENTS = "events"
"""Exists only when ``eventBus`` is ``kafka``."""
MONITORING = "monitoring"
RULES = "eco2-monitoring"
"""Replaces ``MONITORING`` if the cluster has its own Prometheus, which usually occupies that namespace."""

APP = tuple(dict.fromkeys(service.namespace for service in topology.ALL_SERVICES if service.namespace != EVENTS))
ALL = (OPERATORS, RABBITMQ, REDIS, POSTGRES, *APP, MONITORING)
"""The namespaces of a stack with the default settings."""


@dataclass(frozen=True, kw_only=True)
class NamespacesArgs(namespaces.NamespacesArgs):
    own_prometheus: bool
    """Whether the stack installs Prometheus."""
    has_readiness_gates: bool
    """The AWS Load Balancer Controller keeps a new gateway pod unready until the load balancer sends it clients."""

    def extra_labels(self, namespace: pulumi.Input[str]) -> dict[str, str]:
        is_gated = self.has_readiness_gates and namespace == SCAN
        return dict.fromkeys(readiness_gates.READINESS_GATE_LABELS, "enabled") if is_gated else {}

    def has_sidecars(self, namespace: pulumi.Input[str]) -> bool:
        return self.in_mesh and namespace in APP

    def extra_options(self, namespace: pulumi.Input[str]) -> pulumi.ResourceOptions | None:
        return unprotect_with([Subject("kafka", "kafka")]) if namespace == EVENTS else None

    def name_for_new_namespace(self, namespace: pulumi.Input[str]) -> str | None:
        return RULES if namespace == MONITORING and not self.own_prometheus else None


class Namespaces(namespaces.Namespaces):
    monitoring: pulumi.Input[str]
    """The name of the namespace for alert rules and dashboards."""

    def __init__(self, name: str, args: NamespacesArgs, opts: pulumi.ResourceOptions | None = None) -> None:
        super().__init__(name, args, opts)
        self.monitoring = MONITORING if args.own_prometheus else self.by_name[MONITORING].metadata.name
