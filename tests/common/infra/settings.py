"""Loads a stack's settings."""

from infra.config import settings
from tests.common.recording import record
from tests.common.stacks import stack_config


def load(**overlay: object) -> settings.Settings:
    found: list[settings.Settings] = []
    record(lambda: found.append(settings.load()), stack_config("dev", **overlay))
    return found[0]
