"""Builds the engine's steps, and the report about them."""

from typing import Any

from eco2._cli.preview import risks
from eco2._cli.preview.report import Report
from eco2._engine.events import Events, Step


def step(operation: str, kind: str, old: Any = None, new: Any = None, name: str = "x", **more: Any) -> Step:
    """``kind`` is a Kubernetes type without its package, such as ``apps/v1:Deployment``, or any other full type."""
    if kind.count(":") == 1:
        kind = f"kubernetes:{kind}"
        names = {"name": name, "namespace": "shop"}
        old, new = (None if it is None else it | {"metadata": names | it.get("metadata", {})} for it in (old, new))
    urn = f"urn:pulumi:dev::shop::{kind}::{name}"
    return Step(operation=operation, urn=urn, type=kind, old=old or {}, new=new or {}, **more)


def report_of(*steps: Step, has_stand_ins: bool = True) -> Report:
    report = Report("stack dev against main")
    risks.add_changes(report, Events({step.urn: step for step in steps}), has_stand_ins=has_stand_ins)
    return report


def pod(name: str = "main", **container: Any) -> dict[str, Any]:
    return {"spec": {"template": {"spec": {"containers": [{"name": name, **container}]}}}}


def nest(path: str, value: Any) -> Any:
    for key in reversed(path.split(".")):
        value = {key: value}
    return value
