"""Previews a stack with the Pulumi engine, from an empty state and without a cluster."""

import hashlib
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

from eco2._base.errors import CliError
from eco2._base.paths import Checkout
from eco2._cli.preview.unpinned import manifest_values
from eco2._engine.official_pulumi import has_official_pulumi, install_kubernetes_plugin
from eco2._engine.pulumi import show_on_terminal
from eco2._engine.settings import make_setting_placeholders, optional_secrets, program_secrets
from eco2._engine.workspace import Workspace
from eco2._project import policy_packs, project
from eco2._project.stack_file import NAMESPACE, RECEIVERS, read_stack_file
from lab.builder.substitutes import Substitutes

_NO_RECEIVER = "https://receiver.invalid/"


def preview_stack(checkout: Checkout, stack: str, settings: Mapping[str, str]) -> int:
    """Print the plan and return Pulumi's exit code. ``settings`` override the stack's. Raises ``CliError``."""
    with scratch_checkout(checkout) as temporary:
        workspace = create_offline_workspace(temporary, stack, settings)
        return workspace.pulumi.operate("preview", *policy_pack_options(temporary, stack), show=show_on_terminal).code


def create_offline_workspace(checkout: Checkout, stack: str, settings: Mapping[str, str]) -> Workspace:
    """Return a workspace with placeholders for the stack's secrets and missing settings. Raises ``CliError``."""
    own = read_stack_settings(checkout, stack)
    programs = ensure_pulumi_programs(checkout)
    manifests = ensure_manifests(checkout, own, settings)
    workspace = Workspace(checkout, stack, programs, secret=lambda key: _make_secret_placeholder(own.get(key)))
    workspace.install_engine_and_plugins(["kubernetes", "aws"])
    secrets = {key: _make_secret_placeholder(encrypted) for key, encrypted in program_secrets(own).items()}
    for key in optional_secrets({"config": own}, settings):
        secrets[key] = (_NO_RECEIVER if key in RECEIVERS.values() else "") + workspace.secret(f"{NAMESPACE}:{key}")
    workspace.write_stack_file(
        {**make_setting_placeholders(own, project.image_key(checkout.project)), **settings, **manifests}, secrets
    )
    return workspace


def _make_secret_placeholder(encrypted: object) -> str:
    """Return a value that changes with the secret's ciphertext. It has only digits, so it also parses as a number."""
    return str(int.from_bytes(hashlib.sha256(str(encrypted).encode()).digest()))[:32]


@contextmanager
def scratch_checkout(checkout: Checkout) -> Iterator[Checkout]:
    """Yield the checkout with a temporary scratch directory, so that a running lab is not affected."""
    parent = checkout.scratch / "preview"
    parent.mkdir(parents=True, exist_ok=True)
    with TemporaryDirectory(dir=parent) as directory:
        temporary = replace(checkout, other_scratch=Path(directory))
        project.prepare_project(temporary)
        yield temporary


def read_stack_settings(checkout: Checkout, stack: str, file: Path | None = None) -> Mapping[str, Any]:
    """Return the settings in the stack's file, or in ``file`` if given. Raises ``CliError``."""
    source = file or checkout.project / f"Pulumi.{stack}.yaml"
    if not source.is_file():
        raise CliError(f"there is no stack {stack!r}: {source} is missing")
    return read_stack_file(source).get("config") or {}


def ensure_pulumi_programs(checkout: Checkout) -> Mapping[str, Path]:
    """Return the programs that replace a missing Pulumi, or none if it is installed. Raises ``CliError``."""
    return substitutes.build_pulumi() if (substitutes := _find_substitutes(checkout)) else {}


def ensure_manifests(
    checkout: Checkout, stack_config: Mapping[str, Any], settings: Mapping[str, str]
) -> dict[str, str]:
    """Return the settings for the manifests that the stack has not pinned. Raises ``CliError``."""
    substitutes = _find_substitutes(checkout)
    return manifest_values(checkout, stack_config, settings, substitutes.build_manifest if substitutes else None)


def _find_substitutes(checkout: Checkout) -> Substitutes | None:
    install_kubernetes_plugin()
    return None if has_official_pulumi() else Substitutes(checkout)


def policy_pack_options(checkout: Checkout, stack: str) -> list[str]:
    """Return the options for the project's policy packs and their configuration files for this stack."""
    return policy_packs.format_options(policy_packs.find_packs(checkout.project, stack))
