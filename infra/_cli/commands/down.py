"""Remove the lab and its data, even if another folder started it."""

from argparse import Namespace

from lab.layout import Checkout


def run(checkout: Checkout, arguments: Namespace) -> None:
    from lab.teardown import down

    down()
