"""Tests that Kafka Connect in compose.yaml matches that of a stack with Kafka."""

import pytest

from tests.slow import variants
from tests.unit.cli.containers.test_compose_file import FILES, project
from tests.unit.conftest import run_stack


@pytest.mark.parametrize("images", FILES)
def test_kafka_connect_plugin_discovery_matches_stacks(images: str) -> None:
    deployment = run_stack("dev", **variants.MESH).one("Deployment", "kafka-connect")
    in_stack = {
        variable["name"]: variable.get("value")
        for variable in deployment.spec["template"]["spec"]["containers"][0]["env"]
    }
    in_compose = project(*FILES[images])["services"]["kafka-connect"]["environment"]
    assert in_compose["CONNECT_PLUGIN_DISCOVERY"] == in_stack["CONNECT_PLUGIN_DISCOVERY"]
