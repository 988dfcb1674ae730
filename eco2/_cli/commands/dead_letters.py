"""List, show or retry dead letters (messages that have failed permanently).

For Eco² and a CeleryApp, it runs in one of the app's workers, and needs the permission pods/exec. For a Vhost, it
connects to the broker, and also needs pods/portforward and the Secret of the broker's default user.

Without --stack, it uses this folder's lab if it is running, and otherwise kubectl's current context.
"""

from argparse import ArgumentParser, Namespace

from eco2._base.paths import Checkout
from eco2._cli.arguments import parse_stack_name

EXAMPLE = "retry --queue celery --yes"

_ACTIONS = {
    "list": "Print one line for each dead letter (by default, the first 100).",
    "show": "Print the headers and body of a dead letter as JSON (by default, the first match).",
    "retry": "Send dead letters back to their queues. Without --yes, only show what would be sent.",
}


def add_arguments(parser: ArgumentParser) -> None:
    actions = parser.add_subparsers(dest="action", required=True, metavar="ACTION")
    for name, purpose in _ACTIONS.items():
        add = actions.add_parser(name, help=purpose, description=purpose).add_argument
        add("--stack", type=parse_stack_name, metavar="NAME", help="use this stack's cluster and apps")
        add("--app", metavar="NAME", help="the app to use if there are several: eco2, or a CeleryApp's name")
        add("--vhost", metavar="NAME", help="use a Vhost's queues in this vhost, if there are apps or other vhosts")
        add("--broker", metavar="NAMESPACE/NAME", help="the vhost's broker, if several have a vhost of that name")
        add("--queue", metavar="NAME", help="select dead letters from this queue")
        add("--task-id", metavar="ID", help="select by task ID (Eco² and CeleryApp)")
        add("--message-id", metavar="ID", help="select by message ID (Vhost only)")
        add("--routing-key", metavar="KEY", help="select by exact routing key (Vhost only)")
        add("--reason", help="select by reason: rejected, expired, delivery_limit, maxlen or unrouted")
        add("--task", metavar="NAME", help="select by task name (CeleryApp only)")
        add("--error", metavar="CODE", help="select scans that failed with this error code (Eco² only)")
        add("--newer-than", metavar="AGE", help="select those younger than an age such as 15m or 2d (Eco² and Vhost)")
        add("--limit", type=int, metavar="N", help="select at most this many")
        if name == "retry":
            add("--to", metavar="QUEUE", help="send to this queue instead of the original one (CeleryApp and Vhost)")
            add("--all", action="store_true", help="select all dead letters; required if there is no filter")
            add("--yes", action="store_true", help="send the messages instead of doing a dry run")


def run(checkout: Checkout, arguments: Namespace) -> int:
    from eco2._cli.dead_letters.command import run_action

    return run_action(checkout, arguments)
