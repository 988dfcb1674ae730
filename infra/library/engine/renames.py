"""Chooses the name of a renamed component's objects.

Neither Kubernetes nor RabbitMQ can rename an object, so a component keeps its data only under the deployed name.
Version 0.1.0 renamed the objects with their component, and later versions do not. Only the state tells which happened.
"""

import grpc
import pulumi

from .checks import DNS_LABEL
from .errors import SettingsError
from .program import has_engine
from .state import read_initial_state


def choose_object_name(type_: str, name: str, opts: pulumi.ResourceOptions | None) -> str:
    """Returns the name under which a component's objects are deployed. New ones get the name of its first alias."""
    candidates = list(dict.fromkeys([*_list_alias_names(opts), name]))
    if len(candidates) == 1 or not has_engine():
        return candidates[0]
    try:
        urns = list(read_initial_state())
    except grpc.RpcError as error:
        raise SettingsError(
            f"Cannot read the stack's state to see whether the objects of {name} have the name "
            f"{' or '.join(candidates)}, and the wrong name would delete their data: {error.details()}. Try again. If "
            "the error stays, undo the rename: give the component the name of its objects, without aliases of other "
            "names."
        ) from None
    parent = opts.parent.pulumi_resource_type if opts and opts.parent else ""
    return _find_deployed_name(urns, type_, parent, candidates) or candidates[0]


def _list_alias_names(opts: pulumi.ResourceOptions | None) -> list[str]:
    """Skips the names that no object can have, such as that of a user's own component that this one has replaced."""
    names = [
        alias.rpartition("::")[2] if isinstance(alias, str) else alias.name
        for alias in (opts and opts.aliases) or ()
        if isinstance(alias, str | pulumi.Alias)
    ]
    return [name for name in names if isinstance(name, str) and DNS_LABEL.fullmatch(name)]


def _find_deployed_name(urns: list[str], type_: str, parent: str, candidates: list[str]) -> str | None:
    """Every component has a child with the name of its objects. Components below other parents can have the same."""
    children = []
    for urn in urns:
        _, _, path, name = urn.split("::", 3)
        *_, its_parent, component, _ = ["", "", *path.split("$")]
        if component == type_ and name in candidates:
            children.append((its_parent != parent, candidates.index(name)))
    return candidates[min(children)[1]] if children else None
