"""Inject faults into the prod stack under load, and count losses.

It starts the lab with highAvailability, and fails if a scan or a reward is lost or duplicated.
"""

from argparse import ArgumentParser, Namespace

from eco2._base.paths import Checkout

EXAMPLE = "--only redis-kill --short"


def add_arguments(parser: ArgumentParser) -> None:
    parser.add_argument(
        "--only",
        default="",
        metavar="FAULT,...",
        help="the faults to inject (default: all); pass an unknown name to list them",
    )
    parser.add_argument("--rate", type=float, default=2.0, help="scans per second, at most 50 (default: 2)")
    parser.add_argument("--short", action="store_true", help="shorten the faults, as the tests do")


def run(checkout: Checkout, arguments: Namespace) -> int:
    from lab.extras import load_extras

    load_extras()
    from lab.chaos.command import run_chaos_tests

    return run_chaos_tests(arguments.only, arguments.rate, arguments.short)
