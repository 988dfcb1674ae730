"""A Pulumi program that declares the resources of a saved plan from literal values, and computes nothing.

tests/bench/previews.py copies it into a project, beside the file ``resources.json``.
"""

import json
import re
from importlib import import_module
from pathlib import Path
from typing import Any

import pulumi
from pulumi_kubernetes.apiextensions import CustomResource


def declare(planned: dict[str, Any], options: pulumi.ResourceOptions) -> pulumi.Resource:
    name = planned["urn"].rpartition("::")[2]
    package, module, kind = planned["type"].split(":")
    if package != "kubernetes":
        return pulumi.ComponentResource(planned["type"], name, opts=options)
    inputs = {re.sub("(?=[A-Z])", "_", key).lower(): value for key, value in planned["inputs"].items()}
    group, _, version = module.partition("/")
    if "." in group and not group.endswith(".k8s.io"):
        return CustomResource(name, opts=options, **inputs)
    sdk_module = import_module(f"pulumi_kubernetes.{group.partition('.')[0]}.{version}")
    resource: pulumi.Resource = getattr(sdk_module, kind)(name, opts=options, **inputs)
    return resource


declared: dict[str, pulumi.Resource] = {}
for planned in json.loads(Path("resources.json").read_text()):
    options = pulumi.ResourceOptions(
        parent=declared.get(planned["parent"]),
        depends_on=[declared[urn] for urn in planned["needs"]],
        protect=planned["protected"],
    )
    declared[planned["urn"]] = declare(planned, options)
