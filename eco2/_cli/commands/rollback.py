"""Return to the last good image.

After a failed update, this is the image of the last successful one. Otherwise, each rollback goes back one release in
Pulumi's history. It replaces the images in the live objects, and stops an unfinished migration. It does not run the
program, or undo migrations.
"""

from argparse import ArgumentParser, Namespace

from eco2._base.paths import Checkout
from eco2._cli.arguments import add_release_options

EXAMPLE = "--stack prod"


def add_arguments(parser: ArgumentParser) -> None:
    add_release_options(parser)


def run(checkout: Checkout, arguments: Namespace) -> None:
    from eco2._cli.release.rollback import roll_back
    from eco2._cli.release.steps import open_for_release
    from eco2._cli.selection import choose_stack_to_change

    name = choose_stack_to_change(checkout.folder, arguments.stack, yes=arguments.yes)
    roll_back(open_for_release(checkout, name), yes=arguments.yes)
