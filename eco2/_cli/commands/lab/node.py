"""Kill or start a lab node, or cut or restore its network."""

from argparse import ArgumentParser, Namespace

from eco2._base.paths import Checkout

EXAMPLE = "kill data-1"


def add_arguments(parser: ArgumentParser) -> None:
    parser.add_argument(
        "fault",
        choices=("kill", "start", "cut", "heal"),
        help="cut disconnects the node, and heal reconnects it",
    )
    parser.add_argument("name", help="the node's name, as `kubectl get nodes` shows it")


def run(checkout: Checkout, arguments: Namespace) -> None:
    from lab.kubernetes.node_faults import FAULTS

    FAULTS[arguments.fault](checkout, arguments.name)
