"""Provides the images of a release: it builds them, or checks the one that the user has named."""

from collections.abc import Mapping, Sequence

from eco2._base.errors import CliError
from eco2._cli.findings import Severity
from eco2._cli.images import building
from eco2._cli.preflight.checks import stack_architectures
from eco2._cli.preflight.images import check_one_image
from eco2._cli.preflight.tools import check_context
from eco2._cli.release.releases import find_current_release, images_of
from eco2._cli.stack import Stack
from eco2._cli.target import format_command
from eco2._engine.history import Update
from eco2._project.project import IMAGE
from eco2._project.stack_file import qualify_setting_key, read_stack_file
from infra.library.engine.checks import check_image
from infra.library.engine.errors import SettingsError


def list_image_keys(stack: Stack) -> list[str]:
    """Returns the settings that name the stack's own images, with the app's first. It needs no Dockerfile."""
    own = f"{read_stack_file(stack.folder / 'Pulumi.yaml')['name']}:{IMAGE}"
    keys = [source.key for source in building.list_image_sources(stack)]
    return list(dict.fromkeys([own, *keys])) if stack.image_key or stack.has_setting(own) else keys


def require_app_image_key(stack: Stack) -> str:
    if not (keys := list_image_keys(stack)) or stack.is_secret(keys[0]):
        raise CliError(
            f"The stack {stack.name} has no plain setting `{IMAGE}`. Set it with `pulumi config set`, and read it in "
            f'the program with pulumi.Config().require("{IMAGE}").'
        )
    return keys[0]


def check_image_name(image: str) -> None:
    if not image:
        raise CliError("--image is empty. Pass an image such as registry.example/shop:1.4.")
    try:
        check_image("--image", image)
    except SettingsError as error:
        raise CliError(str(error)) from None


def find_running_images(stack: Stack, updates: Sequence[Update]) -> dict[str, str]:
    """Returns the images of the last successful release or rollback. Raises ``CliError`` if there is none."""
    if not (current := find_current_release(updates)):
        raise CliError(f"The stack {stack.name} has no successful release yet, so no image is running.")
    return images_of(current, list_image_keys(stack))


def pin_image(stack: Stack, image: str) -> dict[str, str]:
    """Returns the settings for this image, with its digest if its registry can be read. Raises ``CliError``."""
    key = require_app_image_key(stack)
    architectures = _read_architectures(stack)
    local = building.find_loadable_cluster(stack, stack.cluster(), architectures)
    finding = check_one_image(stack.with_settings({key: image}), key, architectures, local)
    if finding.state is Severity.FAILED and not finding.settings:
        raise CliError(f"{finding.text} Nothing was deployed.")
    return {key: image} | {qualify_setting_key(name): value for name, value in finding.settings.items()}


def choose_images(stack: Stack, updates: Sequence[Update], image: str | None, *, is_dry_run: bool) -> dict[str, str]:
    """Returns ``image`` or a build as the app's image, and builds of the other own images. Raises ``CliError``."""
    pinned = pin_image(stack, image) if image else {}
    builds = _plan_builds(stack, updates, pinned)
    return pinned | {build.key: build.predict_image() if is_dry_run else build.run() for build in builds}


def _plan_builds(stack: Stack, updates: Sequence[Update], pinned: Mapping[str, str]) -> list[building.ImageBuild]:
    """Returns builds of the images that setup has built before, for the same destinations."""
    keys = [source.key for source in building.list_image_sources(stack) if source.key not in pinned]
    earlier = {}
    for key in keys:
        images = [stack.get(key), *(update.settings.get(key, "") for update in updates)]
        if image := next(filter(building.was_built_here, images), ""):
            earlier[key] = image
    # A project that deploys an image from elsewhere may still have its template's Dockerfile.
    if keys and list_image_keys(stack)[0] not in {*earlier, *pinned}:
        raise CliError(
            f"eco2 has not built the image of the stack {stack.name} before. Pass the image with --image. To build "
            f"the Dockerfile from now on, first run: {format_command('setup', stack)} --rebuild"
        )
    if not earlier:
        return []
    architectures = _read_architectures(stack) or building.tagged_architectures(next(iter(earlier.values())))
    local = building.find_loadable_cluster(stack, stack.cluster(), architectures)
    stack = stack.with_settings(earlier)
    if building.keys_needing_registry(stack, rebuild=True, local=local):
        raise CliError(f"This cluster needs a registry. Run: {format_command('setup', stack)} --registry HOST/PATH")
    builds = building.plan_builds(stack, architectures, rebuild=True, local=local)
    return [build for build in builds if build.key in earlier]


def _read_architectures(stack: Stack) -> set[str]:
    cluster = stack.cluster()
    if (context := check_context(cluster)).state is not Severity.OK:
        raise CliError(f"{context.text} Run: {context.command}")
    return stack_architectures(stack, cluster)
