"""Print the variables that point kubectl and pulumi at the lab.

Load them into a shell with `eval "$(eco2 env)"`.
"""

from argparse import Namespace

from lab.console import say
from lab.errors import LabError
from lab.layout import Checkout


def run(checkout: Checkout, arguments: Namespace) -> None:
    if not checkout.environment.exists():
        raise LabError(f"this folder's lab is not up, so there is no environment. Run `{checkout.command('up')}` first")
    say(checkout.environment.read_text().rstrip())
