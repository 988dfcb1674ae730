"""What the lab is made of: programs and images, built in the background when they are missing.

Standard library only, like all that this imports: ``python -m lab images`` builds while the project's environment is
still being installed.
"""

from collections.abc import Collection, Iterator, Sequence
from contextlib import closing, contextmanager, nullcontext
from pathlib import Path

from lab import packages
from lab.builder.cache import Cache
from lab.builder.images import (
    APPLICATION,
    IMAGES,
    KAFKA,
    MODEL_FOR_COMPOSE,
    OLD_BROKER,
    ON_REQUEST,
    ONLY_FOR_ECO2,
    PROMETHEUS,
    ImageBuilder,
)
from lab.builder.tools import Tool, ToolBuilder, all_tools, optional_tools
from lab.console import say
from lab.deploy.official_pulumi import official_pulumi
from lab.layout import Checkout, cache_root
from lab.preflight import check_machine


@contextmanager
def building_tools(checkout: Checkout, *, requested: Sequence[str] = ()) -> Iterator[ToolBuilder]:
    """Build the tools that are missing, in the background. Nobody else builds meanwhile.

    Of the optional tools only the ``requested`` ones are built.
    """
    cache = Cache(cache_root())
    tools = all_tools(checkout.tools) + optional_tools(checkout.optional_tools, requested)
    wanted = [tool for tool in tools if tool.name != "pulumi" or not official_pulumi()]
    # Pulumi is in no image, so it is built while the nodes start.
    wanted.sort(key=lambda tool: tool.name == "pulumi")
    with cache.locked(), closing(ToolBuilder(cache, wanted)) as builder:
        yield builder


def built_pulumi(checkout: Checkout) -> dict[str, Path]:
    """The lab's Pulumi programs by name, built first if they are missing."""
    return _built(_tool_with(checkout, "pulumi"))


def built_kubectl(checkout: Checkout) -> Path:
    """The kubectl among the nodes' programs where those are built; otherwise one that is built by itself."""
    tool = _tool_with(checkout, "kubectl")
    if not tool.is_built(Cache(cache_root())):
        tool = Tool("kubectl", checkout.tools, ("kubectl",))
    return _built(tool)["kubectl"]


def _tool_with(checkout: Checkout, program: str) -> Tool:
    return next(tool for tool in all_tools(checkout.tools) if program in tool.programs)


def _built(tool: Tool) -> dict[str, Path]:
    """Where it is there this waits for nobody: a lab that comes up holds the lock for minutes."""
    cache = Cache(cache_root())
    with nullcontext() if tool.is_built(cache) else cache.locked(), closing(ToolBuilder(cache, [tool])) as builder:
        return dict(builder.programs)


@contextmanager
def building_images(
    checkout: Checkout, tools: ToolBuilder, *, requested: Collection[str] = (*ONLY_FOR_ECO2, *PROMETHEUS)
) -> Iterator[ImageBuilder]:
    """Build the images that are missing, in the background. Of the optional ones, only the ``requested`` are built."""
    left_out = {*ON_REQUEST, MODEL_FOR_COMPOSE} - {*requested}
    wanted = [image for image in IMAGES if image.name not in left_out]
    with closing(ImageBuilder(Cache(cache_root()), checkout.root, tools, wanted)) as images:
        images.start()
        yield images


@contextmanager
def building_application(
    checkout: Checkout, *, with_kafka: bool = False, with_model: bool = False, with_old_broker: bool = False
) -> Iterator[ImageBuilder]:
    """Build the images of the application and its stores, for which no program is compiled.

    Where all are there it waits for nobody: a lab that comes up holds the lock for minutes.
    """
    cache = Cache(cache_root())
    optional = {**dict.fromkeys(KAFKA, with_kafka), MODEL_FOR_COMPOSE: with_model, OLD_BROKER: with_old_broker}
    wanted = [image for image in IMAGES if optional.get(image.name, image.name in APPLICATION)]
    with (
        closing(ToolBuilder(cache, [])) as tools,
        closing(ImageBuilder(cache, checkout.root, tools, wanted)) as images,
        nullcontext() if (is_complete := images.is_complete) else cache.locked(),
    ):
        images.start()
        yield images
        if not is_complete:
            images.prune()


def build_tools(checkout: Checkout) -> None:
    """Build the programs and list them."""
    check_machine(checkout)
    with building_tools(checkout) as tools:
        for name, program in sorted(tools.programs.items()):
            say(f"{name}  {program}")


def build_images(checkout: Checkout) -> None:
    """Build programs and images, and list the images."""
    check_machine(checkout)
    packages.install_missing()
    with building_tools(checkout) as tools, building_images(checkout, tools) as images:
        # Pulumi's are in no image.
        dict(tools.programs)
        _show(images)


def build_application(checkout: Checkout) -> None:
    """Build the images that the application runs in without Kubernetes, and list them."""
    packages.install_missing(packages.FOR_IMAGES)
    with building_application(checkout, with_model=True) as images:
        _show(images)


def _show(images: ImageBuilder) -> None:
    for reference, archive in images.for_nodes().items():
        say(f"{reference}  {archive}")
