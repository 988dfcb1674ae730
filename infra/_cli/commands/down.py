"""Remove the lab, whichever folder has started it."""

from argparse import Namespace

from lab.layout import Checkout


def run(checkout: Checkout, arguments: Namespace) -> None:
    from lab.teardown import down

    down()
