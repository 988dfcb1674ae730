"""Tests that the dashboards are valid for Grafana, and contain everything that the runbooks refer to."""

import json
import re
from typing import Any

import pytest

from infra.library.monitoring.panels import COLUMNS, Dashboard, quantiles
from infra.services.monitoring.dashboards.configmaps import ALL
from tests.common.infra.alert_cases import RUNBOOKS
from tests.common.infra.component_monitoring import component_dashboards
from tests.common.recording import Recording


def documents(stack: Recording) -> list[dict[str, Any]]:
    maps = [
        resource
        for resource in stack.of_kind("ConfigMap")
        if resource.metadata["labels"].get("grafana_dashboard") == "1"
    ]
    assert all(resource.metadata["namespace"] == "monitoring" for resource in maps)
    return [json.loads(text) for resource in maps for text in resource.inputs["data"].values()]


def test_grafana_finds_three_dashboards_by_their_label(each_stack: Recording) -> None:
    assert {dashboard["title"] for dashboard in documents(each_stack)} == {
        "Eco² Pipeline",
        "Eco² Broker",
        "Eco² Dead letters",
    }
    assert len({dashboard["uid"] for dashboard in documents(each_stack)}) == 3, "the dashboards' UIDs are not unique"


@pytest.mark.parametrize("dashboard", ALL, ids=lambda dashboard: dashboard.name)
def test_panels_fit_grid_and_have_unique_ids(dashboard: Dashboard) -> None:
    panels = dashboard.document()["panels"]
    assert len({panel["id"] for panel in panels}) == len(panels)
    corners = {(panel["gridPos"]["x"], panel["gridPos"]["y"]) for panel in panels}
    assert len(corners) == len(panels)
    assert all(panel["gridPos"]["x"] + panel["gridPos"]["w"] <= COLUMNS for panel in panels)


@pytest.mark.parametrize("dashboard", ALL, ids=lambda dashboard: dashboard.name)
def test_legends_use_existing_labels(dashboard: Dashboard) -> None:
    for panel in dashboard.panels:
        for title, query in panel.queries.items():
            for label in re.findall(r"{{(\w+)}}", title):
                kept = label in ("pod", "job") or label in query
                assert kept or "eco2:queue" in query, f"{panel.title}: the legend uses a label that {query} drops"


def test_quantiles_use_histogram_buckets() -> None:
    lines = quantiles("x_seconds", where='route="/"', by="task")
    assert set(lines) == {"{{task}} p50", "{{task}} p95"}
    assert lines["{{task}} p50"] == (
        'histogram_quantile(0.5, sum by (le, task) (rate(x_seconds_bucket{route="/"}[5m])))'
    )


def test_runbook_panels_exist() -> None:
    titles = {panel.title for dashboard in ALL for panel in dashboard.panels}
    titles |= {panel["title"] for dashboard in component_dashboards().values() for panel in dashboard["panels"]}
    named = set(re.findall(r'panel "([^"]+)"', RUNBOOKS.read_text()))
    assert named
    assert named <= titles
