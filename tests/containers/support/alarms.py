"""Raises an alarm on the application's broker."""

from collections.abc import Iterator
from contextlib import contextmanager

from tests.containers.support.application import Application


@contextmanager
def disk_alarm(application: Application) -> Iterator[None]:
    """Blocks all publishers during the block."""
    limit = application.rabbitmqctl(
        "eval", 'L = rabbit_disk_monitor:get_disk_free_limit(), rabbit_disk_monitor:set_disk_free_limit("100000GB"), L.'
    )
    try:
        yield
    finally:
        application.rabbitmqctl("set_disk_free_limit", limit.strip())
