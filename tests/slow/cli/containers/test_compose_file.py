"""Tests that Kafka Connect in compose.yaml matches that of a stack with Kafka."""

import pytest

from tests.common.cli.compose_project import FILES, project
from tests.common.infra import variants
from tests.common.stacks import run_stack


@pytest.mark.parametrize("images", FILES)
def test_kafka_connect_plugin_discovery_matches_stacks(images: str) -> None:
    deployment = run_stack("dev", **variants.MESH).one("Deployment", "kafka-connect")
    in_stack = {
        variable["name"]: variable.get("value")
        for variable in deployment.spec["template"]["spec"]["containers"][0]["env"]
    }
    in_compose = project(*FILES[images])["services"]["kafka-connect"]["environment"]
    assert in_compose["CONNECT_PLUGIN_DISCOVERY"] == in_stack["CONNECT_PLUGIN_DISCOVERY"]
