"""Refuses changes that cannot work, with the old value, the new value and the safe procedure."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, NoReturn

import pulumi
from pulumi.output import contains_unknowns

from ..engine.errors import SettingsError
from ..protection.lifting import allow_unprotecting
from .children import adapt_child
from .hooks import Inputs, create_before_update_hook
from .live_checks import with_live_checks
from .resources import amount

GUIDE = "docs/how-to/change-a-stack.md"
MOVE = f"Keep the old value, or move the data to a new component: see {GUIDE}#move-data-to-a-new-component."


def get_value_at_path(inputs: Any, path: str) -> Any:
    """Returns the value at a path such as ``spec.images[0].major``, or None if it is absent."""
    for key in path.replace("[", ".").replace("]", "").split("."):
        if isinstance(inputs, Mapping):
            inputs = inputs.get(key)
        elif isinstance(inputs, list):
            inputs = inputs[int(key)]
    return inputs


@dataclass(frozen=True)
class Change:
    """The old and new properties of a resource. Its checks skip values that a preview does not know yet."""

    subject: str
    old: Inputs
    new: Inputs

    def require_unchanged(self, label: str, path: str, reason: str, remedy: str = MOVE) -> None:
        """Refuses any change of the value at ``path``."""
        old, new = self._get_old_and_new(path)
        if old != new and not contains_unknowns(new):
            self._refuse_change(label, path, reason, remedy)

    def require_not_lower(self, label: str, path: str, reason: str) -> None:
        """Refuses a lower number or quantity at ``path``."""
        old, new = self._get_old_and_new(path)
        if old and new and not contains_unknowns(new) and amount(_format_value(new)) < amount(_format_value(old)):
            self._refuse_change(label, path, reason, MOVE)

    def check_volume(self, size: str, storage_class: str) -> None:
        """Refuses a smaller size and another StorageClass, given their paths."""
        self.require_not_lower("volume size", size, "a volume cannot shrink")
        self.require_unchanged("storage class", storage_class, "a volume keeps its class")

    def _get_old_and_new(self, path: str) -> tuple[Any, Any]:
        return get_value_at_path(self.old, path), get_value_at_path(self.new, path)

    def _refuse_change(self, label: str, path: str, reason: str, remedy: str) -> NoReturn:
        old, new = map(_format_value, self._get_old_and_new(path))
        raise SettingsError(f"The {label} of {self.subject} cannot change from {old} to {new}: {reason}. {remedy}")


def describe_object(inputs: Inputs) -> str:
    """Returns a Kubernetes object's kind, namespace and name."""
    namespace = get_value_at_path(inputs, "metadata.namespace")
    return f"{inputs['kind']} {namespace}/{get_value_at_path(inputs, 'metadata.name')}"


def _format_value(value: object) -> str:
    """Formats a value. The engine sends every number as a float."""
    return "the default" if value is None else str(int(value) if isinstance(value, float) else value)


def with_fixed_location(
    opts: pulumi.ResourceOptions | None, **location: object
) -> tuple[Inputs, pulumi.ResourceOptions]:
    """Returns the inputs and options of a component whose ``location`` must not change. It also gets the live checks.

    Pulumi registers no child of a component that it has refused. Name the values like the component's outputs: the
    states of earlier releases have only those.
    """
    checked = pulumi.ResourceOptions(
        hooks=create_before_update_hook("eco2-location", _check_location), transformations=[adapt_child]
    )
    return {"location": location}, with_live_checks(opts).merge(checked).merge(allow_unprotecting())


def _check_location(old: Inputs, new: Inputs) -> None:
    change = Change("this component", old.get("location", old), new["location"])
    remedy = f"{MOVE} If you renamed the component, keep an alias with the name that its objects have now."
    for key in sorted(change.old.keys() & change.new.keys()):
        change.require_unchanged(key, key, "its data would be deleted", remedy)
