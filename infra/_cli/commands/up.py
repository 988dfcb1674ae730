"""Start or update the lab, and deploy the stack."""

from argparse import ArgumentParser, Namespace

from lab.kubernetes.nodes import NODES
from lab.layout import Checkout

from ..arguments import add_stack_options, settings

EXAMPLE = "--set workerReplicas=3"


def add_arguments(parser: ArgumentParser) -> None:
    add_stack_options(parser, " or ".join(NODES))
    parser.add_argument("--no-deploy", action="store_true", help="start only the cluster, without the stack")
    parser.add_argument("--take-over", action="store_true", help="first remove a lab that another folder has started")


def run(checkout: Checkout, arguments: Namespace) -> None:
    from lab.lifecycle import Options, up

    values, deploy = settings(checkout, arguments.set), not arguments.no_deploy
    up(checkout, Options(stack=arguments.stack, settings=values, deploy=deploy, take_over=arguments.take_over))
