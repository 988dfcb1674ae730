"""Chooses a release from a stack's updates, which are ordered from the newest to the oldest."""

from collections.abc import Sequence

from eco2._base.errors import CliError
from eco2._cli.images.building import UNBUILT
from eco2._engine.history import Update


def images_of(update: Update, keys: Sequence[str]) -> dict[str, str]:
    return {key: image for key in keys if (image := update.settings.get(key)) and image != UNBUILT}


def find_current_release(updates: Sequence[Update]) -> Update | None:
    """Returns the last successful update, or a later rollback even if it has not finished."""
    return next((update for update in updates if update.has_succeeded or update.is_rollback), None)


def choose_rollback_images(updates: Sequence[Update], keys: Sequence[str], *, is_intact: bool = True) -> dict[str, str]:
    """Returns the images by key. ``is_intact`` tells whether the cluster runs only the current release."""
    releases, current = _list_good_releases(updates, keys), find_current_release(updates)
    if current and not current.has_succeeded:
        return images_of(current, keys)
    if releases and updates[0].has_succeeded and is_intact:
        releases.pop()
    if not releases:
        raise CliError(
            "The stack's history has no earlier successful release to roll back to. To deploy a particular image, "
            "pass it to `eco2 deploy` with --image."
        )
    return releases[-1]


def _list_good_releases(updates: Sequence[Update], keys: Sequence[str]) -> list[dict[str, str]]:
    """Returns the images of the successful releases, oldest first, without those that were rolled back."""
    releases: list[dict[str, str]] = []
    for update in reversed(updates):
        if (update.has_succeeded or update.is_rollback) and (images := images_of(update, keys)):
            while update.is_rollback and images in releases and releases[-1] != images:
                releases.pop()
            if releases[-1:] != [images]:
                releases.append(images)
    return releases
