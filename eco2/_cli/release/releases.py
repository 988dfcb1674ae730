"""Chooses a release from a stack's updates, which are ordered from the newest to the oldest."""

from collections.abc import Sequence

from eco2._base.errors import CliError
from eco2._cli.images.building import UNBUILT, was_built_here
from eco2._engine.history import Update


def images_of(update: Update, keys: Sequence[str]) -> dict[str, str]:
    return {key: image for key in keys if (image := update.settings.get(key)) and image != UNBUILT}


def find_current_release(updates: Sequence[Update]) -> Update | None:
    """Returns the last successful update, or a later rollback even if it has not finished."""
    return next((update for update in updates if update.has_succeeded or update.is_rollback), None)


def choose_rollback_images(updates: Sequence[Update], keys: Sequence[str], *, is_intact: bool) -> dict[str, str]:
    """Returns the images by key. ``is_intact`` tells whether the cluster runs only the current release."""
    releases = _list_good_releases(updates, keys)
    current = find_current_release(updates)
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


def was_rolled_back(updates: Sequence[Update], key: str, image: str) -> bool:
    """Returns whether a rollback has removed this image, and no release has restored it since."""
    is_undone = False
    for update in updates:
        is_release = update.has_succeeded or update.is_rollback
        if _is_same_image(update.settings.get(key, ""), image) and (is_release or is_undone):
            return is_undone
        # A rollback undoes the failed attempts before it, and the last release unless it returns to that release.
        if is_release:
            is_undone = update.is_rollback
    return False


def was_replaced(updates: Sequence[Update], key: str, image: str) -> bool:
    """Returns whether an earlier release had this image, and the current one has another."""
    matches = [_is_same_image(images[key], image) for images in _list_good_releases(updates, [key])]
    return any(matches) and not matches[-1]


def _is_same_image(first: str, second: str) -> bool:
    first_name, _, first_digest = first.partition("@")
    second_name, _, second_digest = second.partition("@")
    # The tag of an image that eco2 builds identifies its sources. Each build of them can have another digest.
    if first_name == second_name and (was_built_here(first) or not first_digest or not second_digest):
        return True
    return bool(first_digest) and first_digest == second_digest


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
