"""The versions of Pulumi's CLI that Eco² needs. pyproject.toml has those of the Python packages."""

from functools import cache

from eco2._routing.versions import format_version, parse_version

OLDEST_PULUMI = (3, 187)
"""Older versions reject a Pulumi.yaml that declares settings of the type ``object``."""
RECOMMENDED_PULUMI = (3, 238)
"""Older versions only warn when a hook fails after an update."""
_FIRST_PROVIDER_WITH_UPSERT_OPTION = (4, 29)


def describe_old_pulumi() -> str:
    return (
        f"Before version {format_version(RECOMMENDED_PULUMI)}, `pulumi up` can report success although a rollout has "
        "failed. Upgrade Pulumi."
    )


def warn_if_pulumi_is_old() -> None:
    """Asks the engine of the running program."""
    import pulumi

    if not hasattr(pulumi, "require_pulumi_version"):
        pulumi.log.warn(f"The Python package pulumi is too old to check the CLI's version. {describe_old_pulumi()}")
        return
    try:
        pulumi.require_pulumi_version(f">={format_version(RECOMMENDED_PULUMI)}.0")
    except Exception:  # The SDK raises no more specific type.
        pulumi.log.warn(describe_old_pulumi())


@cache
def provider_always_upserts() -> bool:
    """Whether the Kubernetes plugin has no option to refuse existing objects. Its version is that of its SDK."""
    from importlib.metadata import version

    return parse_version(version("pulumi-kubernetes")) < _FIRST_PROVIDER_WITH_UPSERT_OPTION
