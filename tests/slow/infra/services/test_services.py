"""Tests that a new database password reaches only the database's clients."""

from typing import Any

from tests.common.infra import variants
from tests.common.infra.services import SERVICES, workload
from tests.common.recording import Recording
from tests.common.stacks import run_stack


def annotations(stack: Recording, name: str) -> Any:
    return workload(stack, name).spec["template"]["metadata"]["annotations"]


def test_database_password_change_restarts_only_its_clients(dev: Recording) -> None:
    other = run_stack("dev", **variants.NEW_DATABASE_PASSWORD)
    replaced = {name for name in SERVICES if annotations(other, name) != annotations(dev, name)}
    assert replaced == {"character", "character-worker", "users-worker"}
