"""Previews a stack that sends its events through Kafka."""

import pytest

from tests.preview.test_stores import preview


@pytest.mark.parametrize("bootstrap", ["", pytest.param("kafka.queues.svc:9092", marks=pytest.mark.long)])
def test_kafka_is_planned_unless_there_is_one_and_passes_the_policies(bootstrap: str) -> None:
    done = preview("eventBus=kafka", f"kafkaBootstrap={bootstrap}")
    assert done.returncode == 0, done.stdout + done.stderr
    assert "kubernetes:apps/v1:Deployment events-worker create" in done.stdout
    assert ("kubernetes:kafka.strimzi.io/v1:Kafka kafka-events create" in done.stdout) == (not bootstrap)
