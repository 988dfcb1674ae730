"""What an update of a stack would make: a preview by the real engine, from nothing and without any cluster."""

import os
import shutil
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

from lab.builder.building import building_tools
from lab.builder.cache import Cache
from lab.builder.manifests import Manifests
from lab.deploy import project
from lab.deploy.official_pulumi import official_pulumi
from lab.deploy.stack_file import RECEIVERS, operator_of, optional_secrets, placeholders, read, unpinned_manifests
from lab.deploy.workspace import Workspace, random_secret
from lab.errors import LabError
from lab.layout import Checkout, cache_root
from lab.preflight import check_go

NO_AMBIENT_CLUSTER = {"KUBERNETES_SERVICE_HOST": "", "KUBERNETES_SERVICE_PORT": ""}
"""In a pod the official Kubernetes plugin would take the cluster around it."""

_NO_RECEIVER = "https://receiver.invalid/"


def preview(checkout: Checkout, stack: str, settings: Mapping[str, str]) -> int:
    """Print the plan; returns Pulumi's exit code. Its state is empty, and gone afterwards.

    ``settings`` are values other than the stack's own, by key. Raises ``LabError``.
    """
    with scratch(checkout) as place:
        own = settings_of(place, stack)
        programs, manifests = tools(place, unpinned=unpinned_manifests(own, settings))
        # It is planned with and thrown away, so it may stand for all of them.
        made_up = random_secret("")
        workspace = Workspace(place, stack, programs, secret=lambda key: made_up)
        workspace.install(["kubernetes", "aws"])
        more = {
            key: _NO_RECEIVER if key in RECEIVERS else made_up for key in optional_secrets({"config": own}, settings)
        }
        workspace.configure({**placeholders(own, manifests, project.image_key(place.project)), **settings}, more)
        return workspace.on_terminal("preview", *policy_packs(place, stack), environment=NO_AMBIENT_CLUSTER)


@contextmanager
def scratch(checkout: Checkout) -> Iterator[Checkout]:
    """The checkout with a scratch directory of its own: a lab that is up is neither asked nor touched."""
    parent = checkout.scratch / "preview"
    parent.mkdir(parents=True, exist_ok=True)
    with TemporaryDirectory(dir=parent) as directory:
        place = replace(checkout, other_scratch=Path(directory))
        project.ensure(place)
        yield place


def settings_of(place: Checkout, stack: str, file: Path | None = None) -> Mapping[str, Any]:
    """What the stack's own file sets, or another one in its place. Raises ``LabError``."""
    source = file or place.project / f"Pulumi.{stack}.yaml"
    if not source.is_file():
        raise LabError(f"there is no stack {stack!r}: {source} is missing")
    return read(source).get("config") or {}


def tools(place: Checkout, unpinned: set[str]) -> tuple[Mapping[str, Path], Mapping[str, Path]]:
    """The programs, and the operators' manifests by the key of their checksum. Builds what is needed and missing."""
    needed = (["pulumi"] if not official_pulumi() else []) + (["kubernetes"] if unpinned else [])
    if not needed:
        return {}, {}
    check_go(place)
    with building_tools(place, needed) as builder:
        programs = dict(builder.programs)
        place.manifests.mkdir(parents=True)
        manifests = {}
        if unpinned:
            renderer = Manifests(Cache(cache_root()), place, programs["kubectl"])
            for key in unpinned:
                operator = operator_of(key)
                manifests[key] = place.manifests / f"{operator}.yml"
                shutil.copyfile(renderer.rendered(operator), manifests[key])
        return programs, manifests


def policy_packs(checkout: Checkout, stack: str) -> list[str]:
    """Options for the policy packs that the project has, each with the stack's file of its folder."""
    options = []
    for file in sorted(checkout.project.glob("policies/**/PulumiPolicy.yaml")):
        own = file.with_name(f"{stack}.json")
        # Pulumi takes as many files as packs; an empty one leaves everything as the pack has it.
        options += [
            f"--policy-pack={file.parent}",
            f"--policy-pack-config={own if own.is_file() else os.devnull}",
        ]
    return options
