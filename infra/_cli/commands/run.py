"""Start the application in containers, without Kubernetes."""

from argparse import Namespace

from lab.layout import Checkout


def run(checkout: Checkout, arguments: Namespace) -> None:
    from lab.containers.application import start

    start(checkout)
