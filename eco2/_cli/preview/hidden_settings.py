"""Reports the edits of settings that a placeholder has kept from the program."""

from collections.abc import Mapping
from pathlib import Path
from typing import Any

from eco2._base.cache import content_hash
from eco2._cli.preview.planning import add_declared_settings
from eco2._cli.preview.report import Report, Section
from eco2._cli.preview.settings import Settings
from eco2._engine.events import Events
from eco2._engine.settings import CLUSTER_KEYS, NO_DIGEST
from eco2._engine.workspace import Workspace
from eco2._project.stack_file import read_stack_file

_BROKER_IMAGE = "eco2:rabbitmqImage"


def assume_broker_image(old: Settings, new: Settings) -> dict[str, str]:
    """Gives a base without the setting the new image. Only the real state knows which series that base has kept."""
    image = new.config.get(_BROKER_IMAGE)
    return {_BROKER_IMAGE: image} if image and isinstance(image, str) and not old.config.get(_BROKER_IMAGE) else {}


def read_passed_settings(workspace: Workspace) -> dict[str, str]:
    """Returns the values that the program gets, by full key. A copied manifest is represented by its content."""

    def describe(value: str) -> str:
        is_copy = value.startswith(str(workspace.checkout.manifests))
        return content_hash(Path(value)) if is_copy else value

    config = add_declared_settings(workspace.checkout, read_stack_file(workspace.stack_file)["config"])
    return {key: describe(str(value)) for key, value in config.items()}


def add_changes(
    report: Report, old: Settings, new: Settings, old_passed: Mapping[str, str], new_passed: Mapping[str, str]
) -> None:
    """Adds each edited setting for which both sides got the same value, or which is now a placeholder."""
    # The comparison of providers reads these keys from the files.
    for key in sorted({*old.config, *new.config}.difference(CLUSTER_KEYS)):
        is_edited = str(old.config.get(key)) != str(new.config.get(key))
        is_placeholder = not new.config.get(key) and new_passed.get(key, "") != str(new.config.get(key, ""))
        if is_edited and (is_placeholder or old_passed.get(key) == new_passed.get(key)):
            report.add(Section.NOT_COMPARED, f"{key} has changed, but at least one side ran without its real value")


def add_default_images(report: Report, events: Events, new: Settings, package_defaults: Mapping[str, Any]) -> None:
    """Adds the default images that both sides got with a placeholder digest, for sides with different packages."""
    inputs = str([step.new for step in events.steps.values()])
    for key, default in package_defaults.items():
        if default and key not in new.config and f"{default}{NO_DIGEST}" in inputs:
            report.add(Section.NOT_COMPARED, f"{key} is not set, and its default may have changed with Eco²'s package")
