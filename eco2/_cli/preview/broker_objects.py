"""Finds the removed custom resources whose object on the broker is still in use."""

from collections.abc import Iterable

from eco2._cli.preview.differences import get_value_at_path
from eco2._engine.events import Step, is_default_provider
from infra.library.rabbitmq.identity import TYPES, identify, list_needed


def find_needed_removals(stack: Iterable[Step]) -> dict[str, str]:
    """Returns an explanation by URN. The operator deletes an object with any resource that stands for it."""
    steps = [step for step in stack if step.type in TYPES]
    users = {(_get_provider(step), identity): step for step in steps for identity in list_needed(step.new)}
    return {
        step.urn: f"The operator deletes {identity} from the broker, although {user.title} still needs it."
        for step in steps
        if _deletes_from_broker(step)
        and (identity := identify(step.old))
        and (user := users.get((_get_provider(step), identity)))
    }


def _deletes_from_broker(step: Step) -> bool:
    """A replacement under the same name comes after the deletion, which restores a binding or a policy."""
    if step.old_options.get("retainOnDelete") or get_value_at_path(step.old, "spec.deletionPolicy") == "retain":
        return False
    if step.operation == "replace" and step.kind.endswith(("/Binding", "/Policy")):
        name = get_value_at_path(step.old, "metadata.name")
        return not name or name != get_value_at_path(step.new, "metadata.name")
    return step.operation in ("delete", "replace")


def _get_provider(step: Step) -> str:
    """Omits the provider's ID, and the version of the default provider."""
    urn = step.provider.rpartition("::")[0]
    return "" if is_default_provider(urn) else urn
