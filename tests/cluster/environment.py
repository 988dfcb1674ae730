"""Reads the environment that the lab saves for its users."""

from eco2._base.paths import Checkout, read_environment
from lab.clients.shell import Shell
from tests.cluster.clients import Stack


def lab_stack(name: str = "dev") -> Stack:
    """Returns the stack that the lab has deployed."""
    return Stack(Shell(read_environment()), name, Checkout.locate_current().stack_file(name))
