"""Run a one-off command in a new pod of a CeleryApp.

The pod has the image, variables, secrets, volumes and broker permissions of a running process. It is removed when the
command ends or you disconnect. You need the permissions pods/exec and pods/attach, and those to create, patch and
delete Jobs.
"""

import re
from argparse import ArgumentParser, ArgumentTypeError, Namespace

from eco2._base.paths import Checkout
from eco2._cli.arguments import add_stack_name

EXAMPLE = "--stack prod -- python manage.py createsuperuser"


def add_arguments(parser: ArgumentParser) -> None:
    add_stack_name(parser)
    add = parser.add_argument
    add("--process", default="", metavar="NAME", help="the process to copy (default: web, or else the first worker)")
    help_text = "the pod's memory, such as 2Gi (default: that of the process)"
    add("--memory", default="", type=_parse_memory, metavar="SIZE", help=help_text)
    add("words", nargs="+", metavar="COMMAND", help="the command and its arguments, after --")


def _parse_memory(text: str) -> str:
    """Kubernetes reads 512 as bytes and 512m as thousandths of a byte. Such a pod would never start."""
    if text and not re.fullmatch(r"\d*\.?\d+([MGT]i?|[eE]\d+)|\d{4,}(k|Ki)|\d{7,}", text):
        raise ArgumentTypeError(f"expected a size with a unit, such as 512Mi or 2Gi (got {text!r})")
    return text


def run(checkout: Checkout, arguments: Namespace) -> int:
    from eco2._cli.release.one_off import run_one_off
    from eco2._cli.selection import choose_stack_to_change
    from eco2._cli.target import open_stack

    stack = open_stack(checkout, choose_stack_to_change(checkout.folder, arguments.stack))
    return run_one_off(stack, arguments.words, process=arguments.process, memory=arguments.memory)
