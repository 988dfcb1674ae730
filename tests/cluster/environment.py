"""What the lab wrote down for those who use it."""

from lab.clients.shell import Shell, read_environment
from lab.layout import Checkout
from tests.cluster.clients import Stack


def lab_stack(name: str = "dev") -> Stack:
    """The stack that the lab has deployed."""
    return Stack(Shell(read_environment()), name, Checkout.here().stack_file(name))
