"""Show what a stack would create or change, without a cluster.

It needs no account or secrets. Without --base, it starts from an empty state. It fails for a refused change, a
mandatory policy violation or a loss of data.
"""

from argparse import ArgumentParser, Namespace
from pathlib import Path

from eco2._base.console import say
from eco2._base.paths import Checkout
from eco2._cli.arguments import add_stack_options, parse_settings

EXAMPLE = "--stack prod --base main"


def add_arguments(parser: ArgumentParser) -> None:
    add_stack_options(parser)
    parser.add_argument(
        "--base",
        metavar="REF",
        help="report the changes since the merge base with this commit; --set applies only to the working tree",
    )
    parser.add_argument(
        "--event-log",
        type=Path,
        metavar="FILE",
        help="report the changes in the event log of your own Pulumi preview; --base adds the changes to files",
    )
    parser.add_argument("--allow-data-loss", action="store_true", help="accept the loss of data that the report lists")


def run(checkout: Checkout, arguments: Namespace) -> int:
    from eco2._cli.preview.planning import preview_stack
    from eco2._cli.selection import choose_stack, name_offline_stack

    overrides = parse_settings(checkout, arguments.set)
    if arguments.base is not None or arguments.event_log is None:
        arguments.stack = name_offline_stack(choose_stack(checkout.folder, arguments.stack), arguments.stack)
    if arguments.base is None and arguments.event_log is None:
        return preview_stack(checkout, arguments.stack, overrides)

    from eco2._cli.preview.comparison import add_file_changes, compare_with_commit, summarize_preview
    from eco2._engine.events import Events

    if arguments.event_log:
        events = Events.read(arguments.event_log)
        report = summarize_preview(events)
        if arguments.base:
            add_file_changes(report, events, checkout, arguments.stack, arguments.base)
    else:
        report = compare_with_commit(checkout, arguments.stack, arguments.base, overrides)
    report.allows_data_loss = arguments.allow_data_loss
    say(report.text())
    return int(report.is_blocked)
