"""Rules for permissions in the Kubernetes API."""

from ..resources import Resource, as_sequence
from ..rule import Violations, rule

_EVERYBODY = ("system:anonymous", "system:authenticated", "system:serviceaccounts", "system:unauthenticated")


@rule(
    "ClusterRole",
    "ClusterRoleBinding",
    "Role",
    "RoleBinding",
    remedy="Grant named verbs on named resources to specific users, groups or ServiceAccounts",
)
def forbid_broad_roles(resource: Resource) -> Violations:
    """No role allows everything, and no binding grants `cluster-admin`, or a role to all users or ServiceAccounts."""
    for entry in resource.list_items("rules"):
        if all("*" in as_sequence(entry.get(field)) for field in ("apiGroups", "resources", "verbs")):
            yield entry.make_violation("resources", "named resources", "*")
    if (resource.get("roleRef.kind"), resource.get("roleRef.name")) == ("ClusterRole", "cluster-admin"):
        yield resource.make_violation("roleRef.name", "a role with fewer permissions")
    for subject in resource.list_items("subjects"):
        if subject.get("name") in _EVERYBODY:
            yield subject.make_violation("name", "a specific user, group or ServiceAccount")
