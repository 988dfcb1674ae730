"""Finds the running images of a stack whose file is older than its last release."""

from eco2._cli.stack import Stack
from eco2._engine.history import read_entries
from eco2._project.stack_file import read_stack_file
from infra.library.engine.replaced_images import find_changed_images, find_newer_images, list_own_image_keys


def find_images_released_elsewhere(stack: Stack) -> dict[str, str]:
    """Returns the running image for each image in the stack's file that a release has replaced, by key."""
    keys = list_own_image_keys(read_stack_file(stack.folder / "Pulumi.yaml")["name"])
    changed = find_changed_images(stack.resources, {key: stack.get(key) for key in keys})
    return find_newer_images(read_entries(stack.pulumi), changed) if changed else {}
