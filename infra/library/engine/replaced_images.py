"""Makes a plain update keep the running image if `eco2 deploy` or `eco2 rollback` has replaced the file's image."""

import json
import shlex
from collections.abc import Mapping

import pulumi

from .errors import SettingsError, warn_once
from .image_history import Releases, find_changed_images, list_own_image_keys, read_history
from .program import current_program, has_engine
from .rollback import REPLACED_IMAGES
from .state import UnreadableStack, read_resources, read_stack


def keep_running_images() -> Mapping[str, str]:
    """Changes the program's settings on the first call. Returns the file's value of each changed image, by key."""
    if not has_engine():
        return {}
    program = current_program()
    if program.replaced_images is None:
        program.replaced_images = _replace_settings()
    return program.replaced_images


def _replace_settings() -> dict[str, str]:
    """Reads the history only if the update would change an image."""
    project = pulumi.get_project()
    chosen = pulumi.runtime.get_config(REPLACED_IMAGES)
    keys = sorted(list_own_image_keys(project).difference(json.loads(chosen or "{}")))
    images = {key: image for key in keys if (image := pulumi.runtime.get_config(key))}
    if not images or not (changed := find_changed_images((read_resources() or {}).values(), images)):
        return {}
    try:
        releases = Releases(read_history(read_stack, project), project)
    except UnreadableStack:
        warn_once("Cannot check whether this update returns to an older image, because the history is unreadable.")
        return {}
    kept = releases.find_kept_settings(changed | ({REPLACED_IMAGES: chosen} if chosen else {}))
    for key, value in kept.items():
        pulumi.runtime.set_config(key, value)
    if replaced := {key: image for key, image in changed.items() if key in kept}:
        pulumi.log.info(
            f"Keeping the running {' and '.join(kept[key] for key in replaced)}, because a release has replaced the "
            f"stack file's {' and '.join(replaced)}. To return to an earlier image, use `eco2 deploy --image`."
        )
    return replaced


async def refuse_replaced_images(spec: object) -> list[pulumi.Resource]:
    """Raises ``SettingsError`` for a workload whose image the program has read before it was changed."""
    resolved = await pulumi.Output.from_input(spec).future(with_unknowns=True)
    text = json.dumps(resolved, default=lambda value: getattr(value, "__dict__", None))
    for key, image in keep_running_images().items():
        if f'"{image}"' in text:
            running = pulumi.runtime.get_config(key)
            raise SettingsError(
                f"The setting {key} names {image}, which a release has replaced with {running}. Eco² cannot keep the "
                "running image, because the program reads the setting too early. Call cluster_from_config() first, "
                f"or run: pulumi config set --stack {shlex.quote(pulumi.get_stack())} {key} {running}"
            )
    return []
