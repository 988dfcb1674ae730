"""The monitors, alerts and dashboard of one component, with names that are unique in the cluster."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any

import pulumi

from ..engine.inputs import InputMap, derive
from ..kubernetes.cluster import Cluster
from .dashboards import declare_dashboard
from .panels import Dashboard, Panel
from .rules import Alert, declare_rules
from .targets import declare_monitor


@dataclass(frozen=True)
class ComponentMonitoring:
    name: str
    kind: str
    """The label by which its alerts name the component, such as ``rabbitmq`` or ``celery_app``."""
    namespace: pulumi.Input[str]
    cluster: Cluster
    opts: pulumi.ResourceOptions

    def job_label(self, part: str) -> pulumi.Input[str]:
        """Returns the ``job_label`` label of one monitor. It is unique in the cluster."""
        return derive("{}/{}/{}".format, self.namespace, self.name, part)

    def declare_monitor(
        self,
        part: str,
        services: InputMap[str],
        endpoint: pulumi.Input[Mapping[str, Any]],
        where: pulumi.Input[str] = "",
    ) -> None:
        """Declares a ServiceMonitor. ``where`` is the namespace of the Services, if it is not the component's."""
        declare_monitor(
            f"{self.name}-{part}",
            self.namespace,
            services,
            [endpoint],
            watched=where,
            release=self.cluster.prometheus_release,
            opts=self.after_operator,
        )

    def declare_alerts(self, *groups: pulumi.Input[Iterable[Alert]]) -> None:
        def build_group(known: Sequence[Iterable[Alert]], namespace: str) -> dict[str, list[Alert]]:
            # Alertmanager treats alerts with the same labels as one alert.
            labels = {"namespace": namespace, self.kind: self.name}
            alerts = [replace(alert, labels=labels) for group in known for alert in group]
            return {self._title: alerts}

        rules = derive(build_group, groups, self.namespace)
        release = self.cluster.prometheus_release
        declare_rules(self._title, self.namespace, rules, self.cluster.runbooks, release, self.after_operator)

    def declare_dashboard(self, kind: str, *groups: pulumi.Input[Iterable[Panel]]) -> None:
        def build_dashboard(known: Sequence[Iterable[Panel]], namespace: str) -> Dashboard:
            panels = [panel for group in known for panel in group]
            # Grafana's sidecar writes the dashboards of all namespaces into one folder.
            return Dashboard(name=f"{namespace}_{self._title}", title=f"{kind} {namespace}/{self.name}", panels=panels)

        dashboard = derive(build_dashboard, groups, self.namespace)
        declare_dashboard(f"{self._title}-dashboard", self.namespace, dashboard, self.opts, called=self._title)

    @property
    def after_operator(self) -> pulumi.ResourceOptions:
        """Options that wait for prometheus-operator, which installs the CRDs of monitors and rules."""
        operator = self.cluster.prometheus_operator
        return pulumi.ResourceOptions.merge(
            self.opts, pulumi.ResourceOptions(depends_on=[operator] if operator else [])
        )

    @property
    def _title(self) -> str:
        return f"{self.name}-{self.kind.replace('_', '-')}"
