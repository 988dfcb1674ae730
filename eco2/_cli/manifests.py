"""Determines which operators a stack installs, and checks that their manifests are pinned."""

import re
from collections.abc import Iterator
from contextlib import suppress
from functools import cache
from pathlib import Path

from eco2._cli.findings import Finding, failed_finding, ok_finding
from eco2._cli.stack import Stack
from eco2._project.program_code import find_calls
from eco2._project.stack_file import CLUSTER, POSTGRES, PROMETHEUS, TOPOLOGY, eco2_manifest_keys
from infra.library.kubernetes.manifests import Manifest, ManifestError, digest, read
from infra.library.kubernetes.releases import read_manifest_version

_INSTALLED_BY = {
    "RabbitMQ": (CLUSTER, TOPOLOGY),
    "cluster_operator_args": (CLUSTER,),
    "topology_operator_args": (TOPOLOGY,),
    "Monitoring": (PROMETHEUS,),
    "PostgreSQL": (POSTGRES,),
}
"""Maps each library call to the manifests that it installs."""


def required_manifest_keys(stack: Stack) -> list[str]:
    """Returns the keys of the manifests that the program reads."""
    if not stack.is_eco2:
        return list(
            dict.fromkeys(key for callee in _operator_installers(stack) for key in _INSTALLED_BY.get(callee, ()))
        )
    return eco2_manifest_keys(lambda key: stack.is_secret(key) or stack.get(key))


def _operator_installers(stack: Stack) -> Iterator[str]:
    """Yields the names that the program calls without ``install_operator=False`` or ``install_operators=False``."""
    for callee, keywords in find_calls(stack.folder):
        if "False" not in (keywords.get("install_operator"), keywords.get("install_operators")):
            yield callee


def required_manifests(stack: Stack) -> list[Manifest]:
    """Returns the manifests that the program reads, with the stack's checksums."""
    return [
        Manifest(key, stack.get(key), stack.get(f"{key}Sha256"), stack.folder) for key in required_manifest_keys(stack)
    ]


def find_operator_version(manifest: Manifest) -> str:
    """Returns the pinned version, which may be an earlier default, or else the version in the location, or ""."""
    with suppress(ManifestError):
        return _read_pinned_version(manifest)
    versions = re.findall(r"\d+\.\d+\.\d+", manifest.location)
    return str(versions[-1]) if versions else ""


def check_manifests(stack: Stack) -> Iterator[Finding]:
    for manifest in required_manifests(stack):
        key = manifest.key
        try:
            if manifest.sha256:
                version = _read_pinned_version(manifest)
                source = f"The manifest of version {version}" if version else manifest.location
                yield ok_finding(key, f"{source} has the pinned checksum.")
            else:
                checksum = _compute_checksum(manifest.location, stack.folder)
                yield failed_finding(key, f"{manifest.location} is not pinned.", {f"{key}Sha256": checksum})
        except ManifestError as error:
            yield failed_finding(key, str(error).replace("<stack>", stack.name))


@cache
def _compute_checksum(location: str, folder: Path) -> str:
    return digest(read(location, folder))


@cache
def _read_pinned_version(manifest: Manifest) -> str:
    return read_manifest_version(manifest)
