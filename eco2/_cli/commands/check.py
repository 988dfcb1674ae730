"""Find lost messages in RabbitMQ definitions or operator YAML.

It needs no project, broker or network. It exits with 1 for a certain mistake, with 0 if there are at most advisories,
and with 2 if the input is unreadable or has no topology.
"""

from argparse import ArgumentParser, Namespace
from pathlib import Path

from eco2._base.paths import Checkout

EXAMPLE = "definitions.json --rabbitmq 4.3"


def add_arguments(parser: ArgumentParser) -> None:
    parser.add_argument(
        "files", nargs="+", metavar="PATH", help="a JSON or YAML file, a folder, or - for standard input"
    )
    parser.add_argument(
        "--exclude",
        action="append",
        default=[],
        metavar="PATTERN",
        help="skip files and folders with this name or path, which may contain *; can be repeated",
    )
    parser.add_argument("--strict", action="store_true", help="also exit with 1 for an advisory")
    parser.add_argument(
        "--format",
        choices=("text", "json", "github"),
        default="text",
        help="print text (the default), JSON or GitHub annotations",
    )
    parser.add_argument(
        "--rabbitmq",
        metavar="SERIES",
        help="the broker's release, such as 4.3 or 4.3.6 (default: the version in the file, or else the newest)",
    )
    parser.add_argument(
        "--accept",
        action="append",
        default=[],
        metavar="CAUSE[:NAME]",
        help="accept a known finding, as printed in brackets; NAME may contain *; can be repeated",
    )
    parser.add_argument(
        "--accept-file", type=Path, metavar="FILE", help="accept the findings in this file, one per line"
    )
    parser.add_argument(
        "--diagram", action="store_true", help="print a Mermaid diagram, and move the findings to standard error"
    )


def run(checkout: Checkout, arguments: Namespace) -> int:
    from eco2._cli.check.command import check_files

    return check_files(arguments)
