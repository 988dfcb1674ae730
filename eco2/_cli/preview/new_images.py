"""Reports the images that a release of the working tree builds, and the workloads that get them.

An image counts only if its setting is empty or has a tag that Eco² has built. Sources that Git ignores are not
compared.
"""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass

from eco2._base.errors import CliError
from eco2._cli.images import building
from eco2._cli.images.building import ImageSource
from eco2._cli.images.registry import Reference
from eco2._cli.preview import image_sources, pods
from eco2._cli.preview.report import NEW_IMAGE, Report, Section
from eco2._cli.preview.sides import Side
from eco2._cli.stack import load_stack_offline
from eco2._engine.events import Events, Json
from eco2._engine.settings import NO_DIGEST


@dataclass(frozen=True)
class NewImage:
    source: ImageSource
    current: str
    """The value of the source's setting, or "" if it has none."""

    @property
    def placeholder(self) -> str:
        """A name for the image. The policies judge it like the current one, whose repository it has."""
        repository = Reference.parse(self.current).name if self.current else "registry.example/project"
        digest = NO_DIGEST if "@" in self.current or not self.current else ""
        return f"{repository}:new-{self.source.kind}{digest}"

    def replaces(self, image: str) -> bool:
        """A release may have deployed a later build than the stack's file names."""
        is_own_kind = pods.get_name_and_tag(image).partition(":")[2].startswith(f"{self.source.kind}-")
        return image == self.current or (is_own_kind and building.was_built_here(image))


def find_new_images(report: Report, stack: str, base: Side, head: Side, overrides: Mapping[str, str]) -> list[NewImage]:
    """Returns the images whose sources have changed. Raises ``CliError``."""
    try:
        settings = load_stack_offline(head.project, stack, overrides)
    except CliError:
        # A stack file is invalid, which the preview reports.
        return []
    unset = building.missing_image_keys(settings)
    images = []
    for source in building.list_image_sources(settings):
        if image_sources.have_changed(source, base, head):
            current = "" if source.key in unset else settings.get(source.key)
            if source.key in unset or building.was_built_here(current):
                images.append(NewImage(source, current))
            else:
                report.caveats.append(f"Changed code is not deployed until {source.key} names an image that has it.")
    return images


def add_planned_images(report: Report, events: Events, images: Iterable[NewImage]) -> None:
    """Adds the images for a preview that ran with their placeholders. Call it before ``risks.add_changes``."""
    for image in images:
        # A program may ignore the setting.
        if any(image.placeholder in str(step.new) for step in events.steps.values()):
            report.new_images.add(image.placeholder)
            _add_image(report, image)


def add_unplanned_images(report: Report, events: Events, images: Iterable[NewImage]) -> None:
    """Adds the images and their workloads for a preview that may have run with the current images."""
    for image in images:
        _add_image(report, image)
        for step in events.steps.values():
            if any(map(image.replaces, _list_images(step.kind, step.old) & _list_images(step.kind, step.new))):
                verb = "rerun" if step.kind == "batch/Job" else "update"
                report.add(Section.RESTARTS, f"{verb} {step.title}", [NEW_IMAGE])


def _list_images(kind: str, inputs: Json) -> set[str]:
    template = pods.get_template(kind, inputs)
    groups = (pods.list_objects(template, path) for path in ("spec.initContainers", "spec.containers"))
    return {str(container.get("image")) for containers in groups for container in containers}


def _add_image(report: Report, image: NewImage) -> None:
    report.add(Section.IMAGES, f"build a new image for {image.source.key}, because its sources have changed")
