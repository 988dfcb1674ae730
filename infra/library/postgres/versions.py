"""Describes the releases of CloudNativePG that are known to lose data."""

from eco2._routing.versions import format_version, parse_version

_FIRST_SAFE_FAILOVER = (1, 30, 3)
"""Earlier releases allow a failover before the standbys have caught up (cloudnative-pg/cloudnative-pg#12023)."""


def describe_failover_risk(version: str) -> str:
    """Returns the risk for a database with standbys, or "". An empty ``version`` means that it is unknown."""
    if parse_version(version, parts=3) >= _FIRST_SAFE_FAILOVER:
        return ""
    safe = format_version(_FIRST_SAFE_FAILOVER)
    subject = f"CloudNativePG {version}" if version else f"CloudNativePG's version is unknown. Releases before {safe}"
    return (
        f"{subject} can lose confirmed commits in a failover. Use {safe} or later. If this stack installs the "
        "operator, remove the settings eco2:postgresOperatorManifest, eco2:postgresOperatorManifestSha256 and "
        "eco2:postgresOperatorImage, and run `eco2 setup` and `pulumi up`. "
        "See docs/how-to/upgrade.md#upgrade-an-operator."
    )
