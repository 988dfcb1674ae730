"""Measure how many labelled photos the running API classifies correctly."""

from argparse import ArgumentParser, Namespace
from pathlib import Path

from eco2._base.paths import Checkout
from eco2._cli.arguments import add_api_url

EXAMPLE = "photos"


def add_arguments(parser: ArgumentParser) -> None:
    help_text = (
        "a folder that has one subfolder of photos per category, such as 금속류, or a labels.csv with the columns file "
        "and accepted"
    )
    parser.add_argument("photos", type=Path, metavar="FOLDER", help=help_text)
    add_api_url(parser)


def run(checkout: Checkout, arguments: Namespace) -> int:
    from eco2._cli.accuracy.command import measure_accuracy

    return measure_accuracy(checkout, arguments.photos.expanduser(), arguments.url)
