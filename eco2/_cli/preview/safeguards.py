"""Recognises changes of backups, retention, encryption and authentication by their names."""

import re

from eco2._cli.preview.differences import Difference, get_item_name
from eco2._engine.events import Step

_SAFEGUARDS = re.compile(
    r"backups?|snapshots?|retention|retain|reclaim|recovery|versioning|protect(ion)?|destroy|expiration|synchronous"
    r"|encrypt(ed|ion)|kms|m?tls|ssl|https|certificate|insecure|verify|digests|cors|waf"
    r"|auth|authn|authentication|authorization|jwt|jwks|oidc|oauth2?|sso|issuer|audience|mfa"
)
_PHRASES = re.compile(r"(?i)high.?availability|multi.?az|PublicAccessBlock|LifecycleConfiguration|waitAof")
_CAPACITY = re.compile(r"(?i)(replicas|image|resources) *$|cpu|memory|\b(labels|tags)\b")
"""A service with a name such as "auth" also has ordinary settings."""
_MESSAGE_LIMITS = re.compile(
    r"spec\.(definition|arguments).*(ttl|expires|max-length|overflow|dead-letter|delivery-limit)"
)
_DURATION = re.compile(r"(\d+)(?:\.0)?([a-z]?)")
_DESCRIPTIONS = ("apiextensions.k8s.io/CustomResourceDefinition", "rbac.authorization.k8s.io/")
"""These kinds only mention safeguards."""


def is_safeguard(name: str) -> bool:
    words = [word.lower() for word in re.findall(r"[A-Z]?[a-z]+\d*|[A-Z]+(?![a-z])", name)]
    has_subject = any(map(_SAFEGUARDS.fullmatch, words)) or bool(_PHRASES.search(name))
    return has_subject and not _CAPACITY.search(name)


def is_safeguard_kind(step: Step) -> bool:
    """Returns whether the whole resource is a safeguard, such as a ScheduledBackup."""
    return step.type.startswith("aws:backup/") or is_safeguard(step.type.rpartition(":")[2])


def changes_setting(change: Difference) -> bool:
    # A removed object is a safeguard if its name or one of its fields is.
    removed = [get_item_name(change.old), *change.old] if isinstance(change.old, dict) else []
    is_named = any(is_safeguard(f"{change.path} {name}") for name in ("", *removed))
    return (is_named or _removes_safeguard_line(change)) and not _lengthens_retention(change)


def changes_resource(step: Step, change: Difference) -> bool:
    if step.kind.startswith(_DESCRIPTIONS) or _lengthens_retention(change):
        return False
    if step.kind.startswith("rabbitmq.com/") and _MESSAGE_LIMITS.match(change.format_lines()[0]):
        return True
    return "pod-security" in change.path or changes_setting(change) or (is_safeguard_kind(step) and not change.is_label)


def _removes_safeguard_line(change: Difference) -> bool:
    """Finds a changed safeguard in a configuration file."""
    if not (isinstance(change.old, str) and "\n" in change.old):
        return False
    removed = set(change.old.splitlines()) - set(str(change.new).splitlines())
    return any(is_safeguard(line) for line in removed if not line.lstrip().startswith("#"))


def _lengthens_retention(change: Difference) -> bool:
    old, new = (_DURATION.fullmatch(str(value)) for value in (change.old, change.new))
    if not (old and new and "retention" in change.path.lower()):
        return False
    # In some services, 0 means forever.
    return old[2] == new[2] and 0 < int(old[1]) < int(new[1])
