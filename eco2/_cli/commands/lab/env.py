"""Print the variables that point kubectl and pulumi at the lab.

Load them into a shell with `eval "$(eco2 lab env)"`.
"""

from argparse import Namespace

from eco2._base.console import say
from eco2._base.errors import CliError
from eco2._base.paths import Checkout


def run(checkout: Checkout, arguments: Namespace) -> None:
    if not checkout.environment.exists():
        raise CliError(f"this folder's lab is not running. Start it with `{checkout.command('lab up')}`")
    say(checkout.environment.read_text().rstrip())
