"""Show the logs of the containers, or of a stack's pods.

Name a process such as web or migrate, or all workers with worker. A stack's stores and operators appear only if you
name them. In a project where `eco2 run` has started no containers, it uses Pulumi's selected stack, or else dev.
"""

from argparse import ArgumentParser, Namespace

from eco2._base.paths import Checkout
from eco2._cli.arguments import parse_stack_name

EXAMPLE = "--stack prod worker --follow"
_TAIL = 100


def add_arguments(parser: ArgumentParser) -> None:
    help_text = "a service of compose.yaml, or a stack's process (default: all)"
    parser.add_argument("service", nargs="*", metavar="NAME", help=help_text)
    add = parser.add_argument
    add("--stack", type=parse_stack_name, metavar="NAME", help="show the logs of this stack's pods")
    add("--follow", "-f", action="store_true", help="keep printing new lines, also from pods that start later")
    add("--tail", type=int, metavar="N", help=f"lines per container, or -1 for all (default with --stack: {_TAIL})")


def _uses_containers(checkout: Checkout) -> bool:
    from eco2._cli.containers.application import has_run

    return not checkout.called_in or checkout.project != checkout.folder or has_run(checkout)


def run(checkout: Checkout, arguments: Namespace) -> int:
    if arguments.stack is None and _uses_containers(checkout):
        from eco2._cli.containers.application import run_compose

        tail = [] if arguments.tail is None or arguments.tail < 0 else [f"--tail={arguments.tail}"]
        return run_compose(checkout, "logs", *["--follow"] * arguments.follow, *tail, *arguments.service)

    from eco2._cli.release.logs import show_logs
    from eco2._cli.selection import choose_stack
    from eco2._cli.target import open_stack

    lines = _TAIL if arguments.tail is None else max(arguments.tail, -1)
    stack = open_stack(checkout, choose_stack(checkout.folder, arguments.stack))
    show_logs(stack, arguments.service, tail=lines, follow=arguments.follow)
    return 0
