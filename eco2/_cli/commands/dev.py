"""Run the application from a checkout, and reload it on each save.

It shows the logs until you press Ctrl-C, which leaves the containers running.
"""

from argparse import Namespace

from eco2._base.paths import Checkout


def run(checkout: Checkout, arguments: Namespace) -> None:
    from eco2._cli.containers.development import run_from_working_tree

    run_from_working_tree(checkout)
