"""Tests that a new database password reaches only the database's clients."""

from typing import Any

from tests.slow import variants
from tests.unit.conftest import Recording, run_stack
from tests.unit.infra.services.test_services import SERVICES, workload


def annotations(stack: Recording, name: str) -> Any:
    return workload(stack, name).spec["template"]["metadata"]["annotations"]


def test_database_password_change_restarts_only_its_clients(dev: Recording) -> None:
    other = run_stack("dev", **variants.NEW_DATABASE_PASSWORD)
    replaced = {name for name in SERVICES if annotations(other, name) != annotations(dev, name)}
    assert replaced == {"character", "character-worker", "users-worker"}
