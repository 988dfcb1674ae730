"""Previews a stack that sends its events through Kafka."""

import pytest

from tests.preview.projects import preview

pytestmark = pytest.mark.long


@pytest.mark.parametrize("bootstrap", ["", pytest.param("kafka.queues.svc:9092", marks=pytest.mark.long)])
def test_kafka_preview_passes_policies_with_own_or_external_brokers(bootstrap: str) -> None:
    result = preview("eventBus=kafka", f"kafkaBootstrap={bootstrap}")
    assert result.returncode == 0, result.stdout + result.stderr
    assert "kubernetes:apps/v1:Deployment events-worker create" in result.stdout
    assert ("kubernetes:kafka.strimzi.io/v1:Kafka kafka-events create" in result.stdout) == (not bootstrap)
