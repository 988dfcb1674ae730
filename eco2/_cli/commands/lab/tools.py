"""Build the lab's programs, and list them."""

from argparse import Namespace

from eco2._base.paths import Checkout


def run(checkout: Checkout, arguments: Namespace) -> None:
    from lab.builder.building import build_tools

    build_tools(checkout)
