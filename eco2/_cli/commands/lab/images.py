"""Build the lab's programs and images, and list the images."""

from argparse import ArgumentParser, Namespace

from eco2._base.paths import Checkout


def add_arguments(parser: ArgumentParser) -> None:
    parser.add_argument("--application", action="store_true", help="build only the images that `run` needs")


def run(checkout: Checkout, arguments: Namespace) -> None:
    from lab.builder.building import build_application, build_images

    (build_application if arguments.application else build_images)(checkout)
