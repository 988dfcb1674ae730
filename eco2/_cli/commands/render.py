"""Write a stack's Kubernetes objects as YAML, without a cluster.

The output has no secrets. Its scripts create the Secrets and apply the files in order. A later run
deletes obsolete generated files, and keeps your own. The first run needs the setting rabbitmqImage, which `eco2 setup`
writes.
"""

from argparse import ArgumentParser, Namespace
from pathlib import Path

from eco2._base.paths import Checkout
from eco2._cli.arguments import add_stack_options, parse_settings

EXAMPLE = "--out objects"


def add_arguments(parser: ArgumentParser) -> None:
    add_stack_options(parser)
    parser.add_argument(
        "--out",
        required=True,
        type=Path,
        metavar="DIR",
        help="the output folder: new, empty, or written by an earlier render",
    )
    help_text = "read this file instead of Pulumi.<stack>.yaml"
    parser.add_argument("--config-file", type=Path, metavar="FILE", help=help_text)


def run(checkout: Checkout, arguments: Namespace) -> None:
    from eco2._cli.render.command import RenderOptions, render_stack
    from eco2._cli.selection import choose_stack_to_change, name_offline_stack

    # A script may go on to apply the files.
    name = name_offline_stack(choose_stack_to_change(checkout.folder, arguments.stack), arguments.stack)
    values = parse_settings(checkout, arguments.set)
    render_stack(
        checkout,
        RenderOptions(stack=name, out=arguments.out, settings=values, stack_file=arguments.config_file),
    )
