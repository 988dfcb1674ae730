"""Check a stack and its cluster, and report how to fix problems.

Doctor changes no settings, and exits with 1 if a check fails. It omits problems that follow from another one, so run it
again after each fix. It also sends a test scan to the waste-sorting application. It needs the permissions pods/exec and
nodes/proxy.
"""

from argparse import ArgumentParser, Namespace
from pathlib import Path

from eco2._base.paths import Checkout
from eco2._cli.arguments import add_stack_name

EXAMPLE = "--stack dev"


def add_arguments(parser: ArgumentParser) -> None:
    add_stack_name(parser, "the stack to check")
    add = parser.add_argument
    help_text = (
        "skip the test scan. It makes two model calls, counts towards the limits of the user eco2-doctor or the user "
        "of TOKEN, and leaves a dead letter if it fails"
    )
    add("--no-scan", action="store_true", help=help_text)
    add("--photo", type=Path, metavar="FILE", help="scan this photo instead of the sample")
    add("--url", help="the API's address (default: a kubectl port-forward); set TOKEN to send an access token")
    help_text = (
        "read this file instead of Pulumi.<stack>.yaml. Without it, doctor checks the lab if `eco2 lab up` has "
        "deployed the stack from this folder"
    )
    add("--config-file", type=Path, metavar="FILE", help=help_text)


def run(checkout: Checkout, arguments: Namespace) -> int:
    from eco2._cli.doctor.command import run_doctor
    from eco2._cli.selection import choose_stack
    from eco2._cli.target import locate_stack

    folder = checkout.folder
    name = choose_stack(folder, arguments.stack)
    file = arguments.config_file
    if file is None:
        folder, file = locate_stack(checkout, name)
    options = {"photo": arguments.photo, "url": arguments.url, "config_file": file}
    return run_doctor(folder, name, scan=not arguments.no_scan, **options)
