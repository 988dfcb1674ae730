"""Write a stack's Kubernetes objects as YAML, without a cluster."""

from argparse import ArgumentParser, Namespace
from pathlib import Path

from lab.layout import Checkout

from ..arguments import add_stack_options, settings

EXAMPLE = "--out objects"


def add_arguments(parser: ArgumentParser) -> None:
    add_stack_options(parser)
    parser.add_argument(
        "--out", required=True, type=Path, metavar="DIR", help="a new or empty folder, or a past output"
    )
    parser.add_argument("--stack-file", type=Path, metavar="FILE", help="read this file instead of Pulumi.<stack>.yaml")


def run(checkout: Checkout, arguments: Namespace) -> None:
    from lab.render.command import Options, render

    values = settings(checkout, arguments.set)
    render(
        checkout, Options(stack=arguments.stack, out=arguments.out, settings=values, stack_file=arguments.stack_file)
    )
