"""Declares each dashboard as a ConfigMap, which Grafana's sidecar finds by its label."""

import pulumi
from pulumi_kubernetes.core.v1 import ConfigMap
from pulumi_kubernetes.meta.v1 import ObjectMetaArgs

from ..engine.inputs import reshape
from ..kubernetes.labels import labels
from .panels import Dashboard

FOUND_BY = {"grafana_dashboard": "1"}
"""The default of the sidecar in Grafana's chart."""


def declare_dashboard(
    name: str,
    namespace: pulumi.Input[str],
    dashboard: pulumi.Input[Dashboard],
    opts: pulumi.ResourceOptions,
    *,
    called: str,
) -> None:
    """Declares the ConfigMap ``dashboard-CALLED``. ``name`` is its Pulumi resource name."""
    ConfigMap(
        name,
        metadata=ObjectMetaArgs(
            name=f"dashboard-{called}", namespace=namespace, labels={**labels(called, "dashboard"), **FOUND_BY}
        ),
        data=reshape(lambda known: {f"{known.name}.json": known.text()}, dashboard),
        opts=opts,
    )
