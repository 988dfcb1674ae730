"""Rules for RabbitMQ users and their permissions."""

import re

from ..resources import Resource, Stack, as_sequence
from ..rule import Setting, Violations, rule
from .queues import pattern_matches

STRANGER = "nobody.has.this-name_0"
"""A name that only a wildcard pattern would match."""
_RESERVED_STRANGER = f"amq.{STRANGER}"
"""The workers of a ``CeleryApp`` bind every queue of their vhost, so they may write to any unreserved name."""
_WILDCARD = re.compile(r"(?<!\\)\.[*+]")
_LEADING_WILDCARD = re.compile(r"^[(^]*\.[*+]")


@rule(
    "User",
    remedy="Leave the tag out: a service needs permissions, not tags",
    tags=Setting(["administrator", "policymaker"], "forbidden user tags"),
)
def forbid_powerful_users(user: Resource, tags: list[str]) -> Violations:
    """No user of the application may administer the broker."""
    for tag in as_sequence(user.get("spec.tags")):
        if tag in tags:
            yield user.make_violation("spec.tags", f"none of {', '.join(tags)}", tag)


@rule("Permission", remedy="List the names in the pattern, or in consumes and publishes of the user's Service")
def forbid_wildcard_permissions(permission: Resource) -> Violations:
    """Users have rights to named queues and exchanges only. Outside the style, a prefix is enough."""
    is_own = permission.is_eco2 and not permission.is_in_vhost_component and permission.get("spec.vhost") == "eco2"
    needs_names = is_own or permission.is_in_celery_app or permission.has_queue_style
    for operation in ("configure", "write", "read"):
        path = f"spec.permissions.{operation}"
        pattern = permission.get(path, "")
        has_wildcard = (_WILDCARD if needs_names else _LEADING_WILDCARD).search(str(pattern))
        stranger = _RESERVED_STRANGER if permission.is_in_celery_app and operation == "write" else STRANGER
        if has_wildcard or (pattern and pattern_matches(pattern, stranger)):
            yield permission.make_violation(path, "the names that the service uses, anchored by ^( and )$")
        elif pattern and not str(pattern).startswith("^"):
            yield permission.make_violation(path, "a pattern that begins with ^")


@rule(remedy="Declare both with the User component", is_convention=True)
def require_known_users(stack: Stack) -> Violations:
    """Each permission belongs to a user in its namespace, and each user has a permission."""
    users = {(user.namespace, user.object_name): user for user in stack.resources_of_kind("User")}
    granted = {
        (permission.namespace, permission.get("spec.userReference.name")): permission
        for permission in stack.resources_of_kind("Permission")
    }
    for key in granted.keys() - users.keys():
        yield granted[key].make_violation("spec.userReference.name", f"a User in the namespace {key[0]}")
    for key in users.keys() - granted.keys():
        yield users[key].make_violation("metadata.name", "with one", f"{key[1]} without a Permission")
