"""Declares Eco²'s dashboards as ConfigMaps."""

from dataclasses import dataclass

import pulumi

from ....library.monitoring.dashboards import declare_dashboard
from . import model
from .broker import BROKERS
from .dead_letters import DEAD_LETTERS
from .pipeline import PIPELINE, WITH_REPLICATED_STORES

ALL = (PIPELINE, BROKERS, DEAD_LETTERS)


@dataclass(frozen=True, kw_only=True)
class DashboardsArgs:
    namespace: pulumi.Input[str]
    builtin_model: bool
    """Whether the stack runs the built-in model, which has a dashboard of its own."""
    replicated_stores: bool


class Dashboards(pulumi.ComponentResource):
    """Declares the dashboards for the cluster's Grafana. The stack does not install Grafana."""

    def __init__(self, name: str, args: DashboardsArgs, opts: pulumi.ResourceOptions | None = None) -> None:
        super().__init__("eco2:monitoring:Dashboards", name, None, opts)
        child = pulumi.ResourceOptions(parent=self)
        shown = (WITH_REPLICATED_STORES, *ALL[1:]) if args.replicated_stores else ALL
        for dashboard in (*shown, *([model.DASHBOARD] if args.builtin_model else [])):
            declare_dashboard(f"{name}-{dashboard.name}", args.namespace, dashboard, child, called=dashboard.name)
        self.register_outputs({})
