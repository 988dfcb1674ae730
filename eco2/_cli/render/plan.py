"""Parses the plan that `pulumi preview --save-plan` writes."""

import json
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Any

from eco2._base.errors import CliError
from eco2._engine.markers import SECRET, SPECIAL, UNKNOWN

Path = tuple[str | int, ...]


@dataclass(frozen=True, kw_only=True)
class PlannedResource:
    """One resource of the plan: a Kubernetes object, a cloud resource, or a component."""

    urn: str
    type: str
    parent: str
    """Its component's URN, or ""."""
    needs: frozenset[str]
    """The URNs of its dependencies, through ``depends_on`` or a property."""
    needs_of_properties: Mapping[str, frozenset[str]]
    """The URNs of its dependencies, by property."""
    protected: bool
    inputs: Mapping[str, Any]

    @property
    def is_object(self) -> bool:
        return self.type.startswith("kubernetes:")

    @property
    def is_secret(self) -> bool:
        """Whether it is a Secret that must stay out of the files.

        A request for a ServiceAccount's token has no content. It needs a wave, because Kubernetes deletes it unless the
        account exists.
        """
        has_content = self.inputs.get("data") or self.inputs.get("stringData")
        is_token_request = self.inputs.get("type") == "kubernetes.io/service-account-token" and not has_content
        return self.is_object and self.kind == "Secret" and not is_token_request

    @property
    def is_rendered(self) -> bool:
        """Whether it is written to a file."""
        return self.is_object and not self.is_secret

    @property
    def kind(self) -> str:
        return str(self.inputs["kind"])

    @property
    def name(self) -> str:
        """The object's name in Kubernetes."""
        return str(self.inputs["metadata"]["name"])

    @property
    def namespace(self) -> str:
        """The namespace, or "" for a cluster-scoped object."""
        return str(self.inputs["metadata"].get("namespace", ""))

    @property
    def title(self) -> str:
        """A name for messages, such as ``Deployment scan/scan-api``."""
        return f"{self.kind} {self.namespace}/{self.name}" if self.namespace else f"{self.kind} {self.name}"


def parse_plan(text: str) -> list[PlannedResource]:
    """Return the resources of a plan. Raises ``CliError`` if the text is not a plan."""
    try:
        plans = json.loads(text)["resourcePlans"]
    except (ValueError, KeyError):
        raise CliError(f"Pulumi saved no plan: {text[:200]!r}") from None
    return [_parse_resource(urn, plan["goal"]) for urn, plan in plans.items() if plan.get("goal")]


def read_preview_errors(output: str) -> str:
    """Return the errors and the stderr of a failed preview, or "" if its output cannot be parsed."""
    try:
        diagnostics = json.loads(output).get("diagnostics", [])
    except ValueError:
        return ""
    return "\n".join(
        diagnostic["message"].strip().removeprefix("error: ")
        for diagnostic in diagnostics
        if diagnostic.get("severity") in ("error", "info#err")
    )


def find_unknown_paths(value: Any, path: Path = ()) -> Iterator[Path]:
    """Yield the paths of the values that are wholly or partly unknown."""
    if isinstance(value, Mapping):
        for key, item in value.items():
            yield from find_unknown_paths(item, (*path, key))
    elif isinstance(value, list):
        for position, item in enumerate(value):
            yield from find_unknown_paths(item, (*path, position))
    elif isinstance(value, str) and UNKNOWN in value:
        yield path


def _parse_resource(urn: str, goal: Mapping[str, Any]) -> PlannedResource:
    by_property = {key: frozenset(urns or ()) for key, urns in (goal.get("propertyDependencies") or {}).items()}
    return PlannedResource(
        urn=urn,
        type=goal["type"],
        parent=goal.get("parent", ""),
        needs=frozenset(goal.get("dependencies") or ()).union(*by_property.values()),
        needs_of_properties=by_property,
        protected=bool(goal.get("protect")),
        # The plan starts from an empty state, so all inputs are additions.
        inputs=_unwrap_secrets((goal.get("inputDiff") or {}).get("adds") or {}),
    )


def _unwrap_secrets(value: Any) -> Any:
    """Return the value with its secrets unwrapped.

    Unknown annotations are dropped. They only serve to restart pods when another resource is replaced.
    """
    if isinstance(value, list):
        return [_unwrap_secrets(item) for item in value]
    if not isinstance(value, Mapping):
        return value
    if value.get(SPECIAL) == SECRET:
        return _unwrap_secrets(json.loads(value["plaintext"]))
    plain = {key: _unwrap_secrets(item) for key, item in value.items()}
    if isinstance(annotations := plain.get("annotations"), dict) and annotations:
        plain["annotations"] = {name: text for name, text in annotations.items() if UNKNOWN not in str(text)}
        if not plain["annotations"]:
            del plain["annotations"]
    return plain
