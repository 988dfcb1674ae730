"""List, show or retry the tasks that a queue has given up on.

This works for Eco² and for a CeleryApp. It runs in one of the app's workers, so you need the permission for
`kubectl exec`. Without --stack, it uses this folder's lab if that is up, and otherwise kubectl's current context.
"""

from argparse import ArgumentParser, Namespace

from lab.layout import Checkout

from ..arguments import stack_name

EXAMPLE = "retry --queue celery --yes"

_ACTIONS = {
    "list": "Print one line for each dead letter (the first 100).",
    "show": "Print the headers and body of a dead letter as JSON (the first one).",
    "retry": "Send dead letters back to their queues. Without --yes, only show what would be sent.",
}


def add_arguments(parser: ArgumentParser) -> None:
    actions = parser.add_subparsers(dest="action", required=True, metavar="ACTION")
    for name, purpose in _ACTIONS.items():
        add = actions.add_parser(name, help=purpose, description=purpose).add_argument
        add("--stack", type=stack_name, metavar="NAME", help="use this stack's cluster and apps")
        add("--app", metavar="NAME", help="the app, if there are several: eco2, or a CeleryApp's name")
        add("--queue", metavar="NAME", help="only those of this queue")
        add("--task-id", metavar="ID", help="only those with this task ID")
        add("--reason", help="only those with this reason: rejected, expired, delivery_limit or unrouted")
        add("--task", metavar="NAME", help="only those of this task (CeleryApp only)")
        add("--error", metavar="CODE", help="only scans that failed with this error code (Eco² only)")
        add("--newer-than", metavar="AGE", help="only those that died within a time such as 15m or 2d (Eco² only)")
        add("--limit", type=int, metavar="N", help="take at most this many")
        if name == "retry":
            add("--to", metavar="QUEUE", help="send them to this queue instead of their own (CeleryApp only)")
            add("--all", action="store_true", help="take all of them; required if there is no filter")
            add("--yes", action="store_true", help="send them")


def run(checkout: Checkout, arguments: Namespace) -> int:
    from ..dead_letters import carry_out

    return carry_out(checkout, arguments)
