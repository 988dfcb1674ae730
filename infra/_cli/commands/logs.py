"""Show the containers' logs."""

from argparse import ArgumentParser, Namespace

from lab.layout import Checkout

EXAMPLE = "scan-api"


def add_arguments(parser: ArgumentParser) -> None:
    parser.add_argument("service", nargs="*", metavar="SERVICE", help="a service of compose.yaml (default: all)")


def run(checkout: Checkout, arguments: Namespace) -> int:
    from lab.containers.application import show

    return show(checkout, "logs", *arguments.service)
