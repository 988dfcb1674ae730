"""Stops a plain update from returning to an image that `eco2 deploy` or `eco2 rollback` has replaced.

A release from CI or from another checkout leaves the older image in this checkout's stack file.
"""

import json
import shlex
from collections.abc import Iterable, Mapping, Sequence
from itertools import dropwhile, takewhile
from typing import Any

import pulumi

from .errors import SettingsError, warn_once
from .resource_types import DEPLOYMENT
from .rollback import REPLACED_IMAGES
from .state import read_history


async def refuse_replaced_images(state: Mapping[str, Any]) -> None:
    """Raises ``SettingsError``. It reads the history only if the update changes an image."""
    chosen = json.loads(pulumi.runtime.get_config(REPLACED_IMAGES) or "{}")
    keys = list_own_image_keys(pulumi.get_project()).difference(chosen)
    if not (images := find_changed_images(state.values(), {key: pulumi.runtime.get_config(key) or "" for key in keys})):
        return
    if (history := await read_history()) is None:
        warn_once("Cannot check whether this update returns to an older image, because the history is unreadable.")
    elif newer := find_newer_images(history, images):
        raise SettingsError("\n".join(_describe(key, images[key], image) for key, image in sorted(newer.items())))


def list_own_image_keys(project: str) -> set[str]:
    """Returns the settings that a release can choose."""
    return {f"{project}:image", "eco2:appImage", "eco2:modelImage"}


def find_changed_images(resources: Iterable[Mapping[str, Any]], images: Mapping[str, str]) -> dict[str, str]:
    """Returns the images that the stack's Deployments do not name, or none if it has no Deployment yet."""
    deployments = [resource.get("inputs") for resource in resources if resource.get("type") == DEPLOYMENT]
    deployed = json.dumps(deployments)
    return {key: image for key, image in images.items() if deployments and image and f'"{image}"' not in deployed}


def find_newer_images(history: Sequence[Mapping[str, Any]], images: Mapping[str, str]) -> dict[str, str]:
    """Returns the running image for each of ``images`` that a release has replaced, by key.

    ``history`` is the output of `pulumi stack history --json`, which starts with the newest entry.
    """
    succeeded = (entry for entry in history if entry["result"] == "succeeded")
    updates = [
        {key: setting.get("value", "") for key, setting in entry["config"].items()}
        for entry in takewhile(lambda entry: entry["kind"] != "destroy", succeeded)
        # A rollback is recorded as a refresh.
        if entry["kind"] == "update" or REPLACED_IMAGES in entry["config"]
    ]
    replaced = {
        pair
        for settings in dropwhile(lambda settings: REPLACED_IMAGES not in settings, updates)
        for pair in (*settings.items(), *json.loads(settings.get(REPLACED_IMAGES) or "{}").items())
    }
    running = {key: updates[0].get(key) for key, image in images.items() if (key, image) in replaced}
    return {key: image for key, image in running.items() if image and image != images[key]}


def _describe(key: str, old: str, new: str) -> str:
    stack = shlex.quote(pulumi.get_stack())
    return (
        f"The setting {key} names {old}, which a release or a rollback has replaced with {new}.\n"
        f"To keep the running image, run: eco2 deploy --stack {stack} --keep-image\n"
        f"Or update the setting first: pulumi config set --stack {stack} {key} {new}\n"
        "To return to the other image, pass it to `eco2 deploy` with --image."
    )
