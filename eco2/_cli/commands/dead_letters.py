"""List, show, retry or discard dead letters (messages that have failed permanently).

An action that changes something is a dry run until you add --yes. `list` covers every app and vhost; other actions
use one. It needs the permission pods/exec. The exit code is 2 if some dead letters could not be read or sent.
"""

from argparse import ArgumentParser, Namespace

from eco2._base.paths import Checkout
from eco2._cli.arguments import parse_stack_name, print_help_by_default

EXAMPLE = "retry --queue celery"

_ACTIONS = {
    "list": "Print one line for each dead letter (by default, the oldest 100).",
    "show": "Print headers and body as JSON (by default, of the oldest).",
    "retry": "Send dead letters back to their queues.",
    "discard": "Delete dead letters permanently.",
    "archive": "Move dead letters to the archive, which keeps them for 30 days (Eco² only).",
    "restore": "Move dead letters back from the archive (Eco² only).",
}


def add_arguments(parser: ArgumentParser) -> None:
    print_help_by_default(parser)
    actions = parser.add_subparsers(dest="action", metavar="ACTION")
    for name, purpose in _ACTIONS.items():
        action = actions.add_parser(name, help=purpose, description=purpose)
        action.set_defaults(run=run)
        add = action.add_argument
        help_text = (
            "the stack to use (default: Pulumi's selected stack, this folder's lab, dev if it is tied to a cluster, or "
            "else kubectl's current context)"
        )
        add("--stack", type=parse_stack_name, metavar="NAME", help=help_text)
        add("--app", metavar="NAME", help="the app to use if there are several: eco2, or a CeleryApp's name")
        add("--vhost", metavar="NAME", help="the vhost to use, if there are apps or other vhosts")
        add("--broker", metavar="NAMESPACE/NAME", help="the vhost's broker, if several have a vhost of that name")
        add("--queue", metavar="NAME", help="select those that failed in this queue")
        add("--task-id", metavar="ID", help="select by task ID (Eco² and CeleryApp)")
        add("--message-id", metavar="ID", help="select by message ID (Vhost only)")
        add("--routing-key", metavar="KEY", help="select by exact routing key (Vhost only)")
        add("--reason", help="select by reason: rejected, expired, delivery_limit, maxlen or unrouted")
        add("--task", metavar="NAME", help="select by task name (CeleryApp only)")
        add("--error", metavar="CODE", help="select by the scan's error code (Eco² only)")
        add("--newer-than", metavar="AGE", help="select by maximum age, such as 15m or 2d (Eco² and Vhost)")
        add("--limit", type=int, metavar="N", help="select at most this many, starting with the oldest")
        if name in ("list", "show", "discard"):
            add("--archived", action="store_true", help="use the archive instead (Eco² only)")
        if name == "retry":
            add("--to", metavar="QUEUE", help="send to this queue instead (CeleryApp and Vhost)")
        if name not in ("list", "show"):
            add("--all", action="store_true", help="select all dead letters; required if there is no filter")
            add("--yes", action="store_true", help="change the dead letters instead of doing a dry run")
            help_text = "act on exactly the dead letters of the dry run that printed this code, or change nothing"
            add("--selection", metavar="CODE", help=help_text)


def run(checkout: Checkout, arguments: Namespace) -> int:
    from eco2._cli.dead_letters.command import run_action

    return run_action(checkout, arguments)
