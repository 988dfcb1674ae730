"""Rejects an update that would point clients at an empty or stale store while another store has their data.

An annotation on each store's namespace records the store's form after the last update. Everything else in the stack
depends on the namespaces, so a rejected update changes nothing.
"""

from typing import Any

import pulumi

from ...config.settings import Settings
from ...library.engine import resource_types
from ...library.engine.errors import SettingsError
from ...library.kubernetes.hooks import Inputs, create_before_update_hook
from .. import namespaces

FORM = "eco2.dev/store"
SINGLE, FORWARD, REPLICATED, BACK = "", "forward", "replicated", "back"
"""Single stores have no annotation."""

_NOT_MOVED = (
    "This stack has single stores, so highAvailability alone would start a new, empty database. To move the data, use: "
    "pulumi config set eco2:moveStores forward. See docs/how-to/high-availability.md."
)
_NOT_BACK = (
    "This stack's data are in replicated stores, and a single store would be empty or stale. Set highAvailability "
    "to true again, or return to single stores with moveStores back. See docs/how-to/high-availability.md."
)
_MOVED = "This stack's stores are already replicated. Use: pulumi config rm eco2:moveStores"
_UNFINISHED = (
    "The move has not finished, and the single PostgreSQL still has the data. Use: pulumi config set "
    "eco2:moveStores forward, then run the update again until it succeeds."
)
_REFUSED = {
    (SINGLE, REPLICATED): _NOT_MOVED,
    (BACK, REPLICATED): _NOT_MOVED,
    (REPLICATED, SINGLE): _NOT_BACK,
    (FORWARD, SINGLE): _NOT_BACK,
    (REPLICATED, FORWARD): _MOVED,
}


def make_namespace_check_transformation(config: Settings) -> pulumi.ResourceTransformation:
    """Returns a transformation that adds the annotation and its check to the stores' namespaces."""
    ownership = {namespaces.POSTGRES: config.has_own_postgres, namespaces.REDIS: config.has_own_redis}
    form = config.move.direction or (REPLICATED if config.availability.high else SINGLE)

    def add_namespace_check(args: pulumi.ResourceTransformationArgs) -> pulumi.ResourceTransformationResult | None:
        if args.type_ != resource_types.NAMESPACE:
            return None
        metadata: Any = args.props["metadata"]
        if not ownership.get(metadata.name):
            return None
        if form:
            metadata.annotations = {FORM: form}
        hooked = pulumi.ResourceOptions(
            hooks=create_before_update_hook(f"store-{metadata.name}", check_store_transition)
        )
        return pulumi.ResourceTransformationResult(args.props, pulumi.ResourceOptions.merge(args.opts, hooked))

    return add_namespace_check


def check_store_transition(old: Inputs, new: Inputs) -> None:
    before, after = (inputs["metadata"].get("annotations", {}).get(FORM, SINGLE) for inputs in (old, new))
    if refusal := _REFUSED.get((before, after)):
        raise SettingsError(refusal)


def check_service(old: Inputs, new: Inputs) -> None:
    """Rejects a change of the clients' Service selector. Only a move, which compares the rows, may redirect it."""
    if old["spec"]["selector"] != new["spec"]["selector"]:
        raise SettingsError(_UNFINISHED)
