"""Converts planned resources to Kubernetes objects, replacing Pulumi's annotations with Argo CD's."""

import hashlib
import json
from collections.abc import Iterable, Mapping
from typing import Any

from eco2._base.errors import CliError
from eco2._cli.render.plan import Path, PlannedResource, find_unknown_paths

PULUMI = "pulumi.com/"
"""The prefix of the annotations that tell Pulumi what to await."""
WAVE = "argocd.argoproj.io/sync-wave"
OPTIONS = "argocd.argoproj.io/sync-options"
PROTECTED_SYNC_OPTIONS = "Prune=false,Delete=false"
"""The sync options for resources that Pulumi protects or never deletes."""
COMPARE_OPTIONS = "argocd.argoproj.io/compare-options"
SHARED = "eco2.dev/shared"
"""Annotation of operators and CRDs, which other stacks may use."""

CHOICES = {"aws:elasticache/": "elasticacheNodeType", "aws:rds/": "rdsInstanceClass"}
"""The settings that create resources whose names only AWS knows, by the prefix of the resource type."""


def render_object(resource: PlannedResource, wave: int) -> dict[str, Any]:
    """Return the object to write. Call ``check_known`` first."""
    metadata = resource.inputs["metadata"]
    annotations = {name: text for name, text in metadata.get("annotations", {}).items() if not name.startswith(PULUMI)}
    annotations |= {WAVE: str(wave)} | (
        {OPTIONS: PROTECTED_SYNC_OPTIONS} if resource.protected or SHARED in annotations else {}
    )
    name = resource.name
    if resource.kind == "Job":
        name += f"-{_job_spec_hash(resource.inputs['spec'])}"
        # A replaced Job stays until a sync prunes it, and must not keep the Application OutOfSync until then.
        annotations.setdefault(COMPARE_OPTIONS, "IgnoreExtraneous")
    return {**resource.inputs, "metadata": {**metadata, "name": name, "annotations": annotations}}


def _job_spec_hash(spec: Mapping[str, Any]) -> str:
    """Hash a Job's spec for its name. Jobs are immutable, so a changed Job needs a new name."""
    return hashlib.sha256(json.dumps(spec, sort_keys=True).encode()).hexdigest()[:10]


def check_known(resources: Iterable[PlannedResource]) -> None:
    """Raise ``CliError`` if any value is known only after an update, naming the setting that causes it."""
    resources = list(resources)
    types = {resource.urn: resource.type for resource in resources}
    missing = [
        f"{_field_label(resource.inputs, path)} of {resource.title} ({_describe_origin(resource, path, types)})"
        for resource in resources
        if resource.is_rendered
        for path in find_unknown_paths(resource.inputs)
    ]
    if missing:
        raise CliError(
            "some values are known only after `pulumi up` has created their resources, and cannot be rendered:\n"
            + "\n".join(f"    {line}" for line in missing)
        )


def _describe_origin(resource: PlannedResource, path: Path, types: Mapping[str, str]) -> str:
    urns = sorted(resource.needs_of_properties.get(str(path[0]), resource.needs))
    for urn in urns:
        for beginning, key in CHOICES.items():
            if types.get(urn, "").startswith(beginning):
                return f"from {urn.rpartition('::')[2]}, which the setting {key} asks for: unset it"
    return "from an object that does not exist yet"


def _field_label(inputs: Mapping[str, Any], path: Path) -> str:
    """Return the name of the environment variable at ``path``, or else the path itself."""
    holder: Any = inputs
    for step in path[:-1]:
        holder = holder[step]
    if path[-1] == "value" and isinstance(holder, Mapping) and "name" in holder:
        return str(holder["name"])
    return ".".join(str(step) for step in path)
