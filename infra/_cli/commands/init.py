"""Create a Pulumi project that uses Eco²'s components."""

import sys
from argparse import ArgumentParser, Namespace
from pathlib import Path

from lab.console import say
from lab.layout import EXAMPLES, Checkout

EXAMPLE = "shop --example celery"


def add_arguments(parser: ArgumentParser) -> None:
    parser.add_argument("folder", nargs="?", type=Path, default=Path(), help="where to create it (default: here)")
    about = "stack: Eco²'s own stack (the default); celery: a Celery application; queues: a service with two queues"
    parser.add_argument("--example", choices=EXAMPLES, default="stack", help=about)


def run(checkout: Checkout, arguments: Namespace) -> None:
    from ..project import create

    files = create(checkout, arguments.folder, arguments.example)
    say("\n".join(str(arguments.folder / file) for file in files))
    there = "" if arguments.folder.resolve() == Path.cwd() else f", in {arguments.folder}"
    # Not on stdout, which scripts read as the list of files.
    sys.stderr.write(
        f"\nNext{there}:\n"
        "  eco2 setup --stack dev && pulumi up     on the cluster of the current kube context\n"
        "  eco2 up                                 in a Kubernetes on this machine\n"
    )
