"""Loads a stack's settings."""

from infra.config import settings
from tests.common.recording import record
from tests.common.stacks import stack_config


def load(**overlay: object) -> None:
    record(settings.load, stack_config("dev", **overlay))
