"""Remove the lab and its data, even if another folder started it."""

from argparse import Namespace

from eco2._base.paths import Checkout


def run(checkout: Checkout, arguments: Namespace) -> None:
    from lab.teardown import tear_down_lab

    tear_down_lab()
