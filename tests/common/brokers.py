"""Helpers that inspect the broker's queues and shorten retry delays."""

from collections.abc import Iterator
from contextlib import contextmanager

from app import topology
from tests.common.clients import Broker


@contextmanager
def quick_retries(broker: Broker, seconds: float) -> Iterator[None]:
    """Sets the retry delay of scans and rewards to ``seconds`` during the block, using higher-priority policies."""
    rungs = {queue.name for queue in topology.RETRY_QUEUES}
    policies = {f"quick.{policy.name}": policy for policy in topology.POLICIES if policy.name in rungs}
    path = f"/api/policies/{broker.vhost}"
    try:
        for name, policy in policies.items():
            wanted = {
                "pattern": policy.pattern,
                "apply-to": str(policy.apply_to),
                "definition": {**policy.definition, "message-ttl": int(seconds * 1000)},
                "priority": 1,
            }
            broker.http.put(f"{path}/{name}", json=wanted).raise_for_status()
        yield
    finally:
        for name in policies:
            broker.http.delete(f"{path}/{name}").raise_for_status()
