"""Refuses an update that would lead clients to an empty or stale store while another one has their data.

The namespace of each store says in an annotation which form the last update gave the store. Everything else in the
stack comes after the namespaces, so a refused update changes nothing.
"""

from typing import Any

import pulumi

from ...config.settings import Settings
from ...library.checks import SettingsError
from ...library.kubernetes._hooks import Inputs, before_update
from .. import namespaces

FORM = "eco2.dev/store"
SINGLE, FORWARD, REPLICATED, BACK = "", "forward", "replicated", "back"
"""Single stores have no annotation."""

_NOT_MOVED = (
    "This stack has single stores, and highAvailability alone would start an empty database beside the full one. To "
    "take the data along, use: pulumi config set eco2:moveStores forward. See docs/how-to/high-availability.md."
)
_NOT_BACK = (
    "This stack's data are in replicated stores, and a single store would be empty or stale. Set highAvailability "
    "true again, or take the way back of docs/how-to/high-availability.md (moveStores back)."
)
_MOVED = "This stack's stores are replicated already. Use: pulumi config rm eco2:moveStores"
_UNFINISHED = (
    "The move has not come to its end, and the single PostgreSQL still has the data. Use: pulumi config set "
    "eco2:moveStores forward, and update until that succeeds."
)
_REFUSED = {
    (SINGLE, REPLICATED): _NOT_MOVED,
    (BACK, REPLICATED): _NOT_MOVED,
    (REPLICATED, SINGLE): _NOT_BACK,
    (FORWARD, SINGLE): _NOT_BACK,
    (REPLICATED, FORWARD): _MOVED,
}


def of_namespaces(config: Settings) -> pulumi.ResourceTransformation:
    """For the component that makes the namespaces."""
    own = {namespaces.POSTGRES: config._has_own_postgres, namespaces.REDIS: config._has_own_redis}
    form = config.move.direction or (REPLICATED if config.availability.high else SINGLE)

    def guard(made: pulumi.ResourceTransformationArgs) -> pulumi.ResourceTransformationResult | None:
        if made.type_ != "kubernetes:core/v1:Namespace":
            return None
        metadata: Any = made.props["metadata"]
        if not own.get(metadata.name):
            return None
        if form:
            metadata.annotations = {FORM: form}
        hooked = pulumi.ResourceOptions(hooks=before_update(f"store-{metadata.name}", check_form))
        return pulumi.ResourceTransformationResult(made.props, pulumi.ResourceOptions.merge(made.opts, hooked))

    return guard


def check_form(old: Inputs, new: Inputs) -> None:
    before, after = (one["metadata"].get("annotations", {}).get(FORM, SINGLE) for one in (old, new))
    if refusal := _REFUSED.get((before, after)):
        raise SettingsError(refusal)


def check_service(old: Inputs, new: Inputs) -> None:
    """For the clients' Service outside of a move: only a move that has compared the rows may lead it elsewhere."""
    if old["spec"]["selector"] != new["spec"]["selector"]:
        raise SettingsError(_UNFINISHED)
