"""Tests changes of PostgreSQL's settings, and a stack with an external PostgreSQL."""

from typing import Any

import pytest

from tests.common.infra import variants
from tests.common.infra.services import POSTGRES_SERVER
from tests.common.recording import Recording
from tests.common.stacks import run_stack


@pytest.mark.parametrize(
    "overlay", [variants.NEW_DATABASE_PASSWORD, variants.NEW_IMAGE_AND_KEY], ids=["password", "max-connections"]
)
def test_config_change_restarts_postgres(overlay: dict[str, Any], dev: Recording) -> None:
    before, after = (
        stack.one("StatefulSet", *POSTGRES_SERVER).spec["template"]["metadata"]["annotations"]
        for stack in (dev, run_stack("dev", **overlay))
    )
    assert before != after


def test_external_postgres_replaces_in_cluster_one(external_postgres: Recording) -> None:
    assert "postgres" not in {resource.metadata["name"] for resource in external_postgres.of_kind("StatefulSet")}
    for name in ("character", "character-worker", "users-worker"):
        (entry,) = (
            entry
            for entry in external_postgres.one("Deployment", name).spec["template"]["spec"]["containers"][0]["env"]
            if entry["name"] == "POSTGRES_HOST"
        )
        assert entry["value"] == "db.example.com"


@pytest.fixture
def external_postgres() -> Recording:
    return run_stack("dev", **variants.TRACED_AND_AUTOSCALED)
