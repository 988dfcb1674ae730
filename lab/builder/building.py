"""Builds missing programs and images in the background.

This module and its imports use only the standard library, because ``eco2 lab images`` runs while the project's
environment is still being installed.
"""

from collections.abc import Collection, Iterator, Sequence
from contextlib import closing, contextmanager, nullcontext
from pathlib import Path

from eco2._base.cache import APPLICATION_LOCK, LAB_LOCK, Cache
from eco2._base.console import say
from eco2._base.paths import Checkout, get_cache_root
from eco2._engine.official_pulumi import has_official_pulumi
from lab import packages
from lab.builder.images import (
    APPLICATION,
    IMAGES,
    KAFKA,
    MODEL_FOR_COMPOSE,
    ON_REQUEST,
    ONLY_FOR_ECO2,
    PROMETHEUS,
    ImageBuilder,
    select_images,
)
from lab.builder.tools import Tool, ToolBuilder, list_all_tools, list_optional_tools
from lab.preflight import check_machine


@contextmanager
def build_tools_in_background(checkout: Checkout, *, requested: Sequence[str] = ()) -> Iterator[ToolBuilder]:
    """Build missing tools in the background, holding the cache lock. Optional ones must be ``requested``."""
    cache = Cache(get_cache_root())
    tools = list_all_tools(checkout.tools) + list_optional_tools(checkout.optional_tools, requested)
    wanted = [tool for tool in tools if tool.name != "pulumi" or not has_official_pulumi()]
    # Pulumi is in no image, so it is built while the nodes start.
    wanted.sort(key=lambda tool: tool.name == "pulumi")
    with cache.hold_build_lock(), closing(ToolBuilder(cache, wanted)) as builder:
        yield builder


def ensure_pulumi(checkout: Checkout) -> dict[str, Path]:
    """Return the lab's Pulumi programs by name, and build them if they are missing."""
    return ensure_built(find_tool(checkout, "pulumi"))


def is_pulumi_built(checkout: Checkout) -> bool:
    return find_tool(checkout, "pulumi").is_built(Cache(get_cache_root()))


def ensure_kubectl(checkout: Checkout) -> Path:
    """Return the nodes' kubectl if it is already built. Otherwise, build kubectl alone."""
    tool = find_tool(checkout, "kubectl")
    if not tool.is_built(Cache(get_cache_root())):
        tool = Tool("kubectl", checkout.tools, ("kubectl",))
    return ensure_built(tool)["kubectl"]


def find_tool(checkout: Checkout, program: str) -> Tool:
    return next(tool for tool in list_all_tools(checkout.tools) if program in tool.programs)


def ensure_built(tool: Tool) -> dict[str, Path]:
    """Take the cache lock only if the tool is missing, because a starting lab holds it for minutes."""
    cache = Cache(get_cache_root())
    with (
        nullcontext() if tool.is_built(cache) else cache.hold_build_lock(),
        closing(ToolBuilder(cache, [tool])) as builder,
    ):
        return dict(builder.programs)


@contextmanager
def build_images_in_background(
    checkout: Checkout, tools: ToolBuilder, *, requested: Collection[str] = (*ONLY_FOR_ECO2, *PROMETHEUS)
) -> Iterator[ImageBuilder]:
    """Build the images that are missing, in the background. Of the optional ones, only the ``requested`` are built."""
    left_out = {*ON_REQUEST, MODEL_FOR_COMPOSE} - {*requested}
    wanted = select_images(image.name for image in IMAGES if image.name not in left_out)
    with closing(ImageBuilder(Cache(get_cache_root()), checkout.root, tools, wanted)) as images:
        images.start()
        yield images


@contextmanager
def build_application_images(
    checkout: Checkout, *, with_kafka: bool = False, with_model: bool = False, requested: Collection[str] = ()
) -> Iterator[ImageBuilder]:
    """Build the images of the application and its stores, and the ``requested`` ones. None needs a compiled program.

    If an image is missing, it waits for other builds of the application, but never for the lab's.
    """
    cache = Cache(get_cache_root())
    optional = (*(KAFKA if with_kafka else ()), *([MODEL_FOR_COMPOSE] if with_model else []))
    wanted = select_images((*APPLICATION, *optional, *requested))
    with (
        closing(ToolBuilder(cache, [])) as tools,
        closing(ImageBuilder(cache, checkout.root, tools, wanted)) as images,
        nullcontext() if (is_complete := images.is_complete) else cache.hold_build_lock(APPLICATION_LOCK),
    ):
        images.start()
        yield images
        if not is_complete:
            images.prune_old_builds(other_lock=LAB_LOCK)


def build_tools(checkout: Checkout) -> None:
    """Build the programs and list them."""
    check_machine(checkout)
    with build_tools_in_background(checkout) as tools:
        for name, program in sorted(tools.programs.items()):
            say(f"{name}  {program}")


def build_images(checkout: Checkout) -> None:
    """Build programs and images, and list the images."""
    check_machine(checkout)
    packages.install_missing()
    with build_tools_in_background(checkout) as tools, build_images_in_background(checkout, tools) as images:
        # Wait for Pulumi's programs too, which are in no image.
        dict(tools.programs)
        _print_images(images)


def build_application(checkout: Checkout) -> None:
    """Build the images that the application runs in without Kubernetes, and list them."""
    packages.install_missing(packages.IMAGE_BUILD_PACKAGES)
    with build_application_images(checkout, with_model=True) as images:
        _print_images(images)


def _print_images(images: ImageBuilder) -> None:
    for reference, archive in images.node_archives().items():
        say(f"{reference}  {archive}")
