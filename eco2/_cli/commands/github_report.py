"""Publish a step's output in GitHub Actions.

It writes the job's summary. If PULL_REQUEST has a number, it also comments there, using GH_TOKEN.
"""

from argparse import ArgumentParser, Namespace
from pathlib import Path

from eco2._base.paths import Checkout
from eco2._cli.github import OUTCOMES, publish_report

EXAMPLE = "Preview success report.txt"


def add_arguments(parser: ArgumentParser) -> None:
    parser.add_argument("title", help="a new report replaces the comment with this title")
    parser.add_argument("outcome", choices=OUTCOMES, help="the step's outcome")
    parser.add_argument("output", type=Path, nargs="+", help="files with its output; the first non-empty one is shown")


def run(checkout: Checkout, arguments: Namespace) -> None:
    written = (file for file in arguments.output if file.is_file() and file.stat().st_size)
    publish_report(arguments.title, arguments.outcome, next(written, None))
