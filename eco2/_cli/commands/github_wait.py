"""Keep deployments in order in GitHub Actions.

It waits up to 30 minutes for the same job of an older run. It fails if a newer run has started that job, or if GitHub
cannot tell. GH_TOKEN must be able to read actions and contents.
"""

from argparse import ArgumentParser, Namespace

from eco2._base.paths import Checkout
from eco2._cli.github import wait_for_turn

EXAMPLE = "deploy"


def add_arguments(parser: ArgumentParser) -> None:
    parser.add_argument("job", help="the name of the job that runs this command")


def run(checkout: Checkout, arguments: Namespace) -> None:
    wait_for_turn(arguments.job)
