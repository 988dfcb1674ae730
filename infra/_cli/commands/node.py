"""Kill or start a node, or cut or heal its network."""

from argparse import ArgumentParser, Namespace

from lab.layout import Checkout

EXAMPLE = "kill data-1"


def add_arguments(parser: ArgumentParser) -> None:
    parser.add_argument("fault", choices=("kill", "start", "cut", "heal"), help="what to do with the node")
    parser.add_argument("name", help="the node's name, as `kubectl get nodes` shows it")


def run(checkout: Checkout, arguments: Namespace) -> None:
    from lab.kubernetes.node_faults import FAULTS

    FAULTS[arguments.fault](checkout, arguments.name)
