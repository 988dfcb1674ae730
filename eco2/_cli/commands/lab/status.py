"""Show the status of the lab.

It fails unless this folder's lab is completely up.
"""

from argparse import Namespace

from eco2._base.console import say
from eco2._base.paths import Checkout


def run(checkout: Checkout, arguments: Namespace) -> int:
    from lab.status import describe_lab_status

    complete, lines = describe_lab_status(checkout)
    say("\n".join(lines))
    return 0 if complete else 1
