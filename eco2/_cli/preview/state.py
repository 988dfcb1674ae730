"""Converts the plan of a first update to the state that it would leave.

Running that update is not an option: a program's own providers would create real resources. Values that only an update
reveals get the same placeholders, so an unchanged program computes the same inputs from this state as for the plan.
"""

from graphlib import TopologicalSorter
from typing import Any

from eco2._cli.preview.injected.eco2_offline.protocol import make_resource_id
from eco2._engine.events import Events, Json

_PROVIDER_ID = "planned"
_FROM_GOAL = ("type", "custom", "parent", "dependencies", "propertyDependencies", "additionalSecretOutputs")


def build_importable_state(plan: Json, events: Events, salt: str) -> Json:
    """Returns the input of `pulumi stack import`. The plan's secrets stay encrypted with the stack's ``salt``."""
    planned = {urn: resource for urn, resource in plan["resourcePlans"].items() if resource.get("goal")}
    resources = {urn: _build_resource_state(urn, planned) for urn in planned}
    for urn in resources.keys() & events.steps.keys():
        resources[urn] |= events.steps[urn].new_options
    order = TopologicalSorter(
        {urn: _list_dependency_urns(resource) for urn, resource in resources.items()}
    ).static_order()
    return {
        "version": 3,
        "deployment": {
            "manifest": plan["manifest"],
            "secrets_providers": {"type": "passphrase", "state": {"salt": salt}},
            "resources": [resources[urn] for urn in order if urn in resources],
        },
    }


def _build_resource_state(urn: str, planned: Json) -> dict[str, Any]:
    goal = planned[urn]["goal"]
    inputs = (goal.get("inputDiff") or {}).get("adds") or {}
    outputs = planned[urn].get("state") or (goal.get("outputDiff") or {}).get("adds") or {}
    resource = {key: goal[key] for key in _FROM_GOAL if goal.get(key)}
    # A plan omits the resources that the program only reads.
    resource["dependencies"] = [other for other in resource.get("dependencies", ()) if other in planned]
    resource["propertyDependencies"] = {
        name: [other for other in others or () if other in planned]
        for name, others in resource.get("propertyDependencies", {}).items()
    }
    if goal.get("provider"):
        resource["provider"] = f"{goal['provider'].rpartition('::')[0]}::{_PROVIDER_ID}"
    if goal.get("custom"):
        resource["id"] = _PROVIDER_ID if goal["type"].startswith("pulumi:providers:") else make_resource_id(urn, inputs)
        outputs = outputs or inputs
        if goal["type"].startswith("kubernetes:"):
            # The Kubernetes plugin compares new inputs with this copy.
            outputs = {**outputs, "__inputs": inputs}
    return {**resource, "urn": urn, "inputs": inputs, "outputs": outputs}


def _list_dependency_urns(resource: Json) -> list[str]:
    by_property = (urn for urns in resource["propertyDependencies"].values() for urn in urns)
    provider = resource.get("provider", "").rpartition("::")[0]
    return [resource.get("parent", ""), provider, *resource["dependencies"], *by_property]
