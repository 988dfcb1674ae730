"""Compares the CPU time of Vhost.from_definitions for 100 and 1,000 queues: python -m tests.bench.definitions"""

import json
import time
from pathlib import Path
from tempfile import TemporaryDirectory

from eco2 import RabbitMQ, Vhost

from eco2._base.console import say
from tests.common.recording import record


def measure(file: Path, count: int) -> float:
    """Declares queues with a binding and a policy each, on Pulumi's mock engine."""
    names = [f"queue-{number}" for number in range(count)]
    document = {
        "queues": [{"name": name} for name in names],
        "bindings": [{"source": "amq.direct", "destination": name, "routing_key": name} for name in names],
        "policies": [{"name": name, "pattern": f"^{name}$", "definition": {"max-length": 10}} for name in names],
    }
    file.write_text(json.dumps(document))
    start = time.process_time()
    record(lambda: Vhost.from_definitions("shop", file, broker=RabbitMQ.existing("mq", namespace="mq")))
    return time.process_time() - start


if __name__ == "__main__":
    with TemporaryDirectory() as folder:
        _warm_up, small, large = (measure(Path(folder, "definitions.json"), count) for count in (10, 100, 1000))
    say(f"100 queues: {small:.2f} s. 1,000 queues: {large:.2f} s. Ratio: {large / small:.1f}.")
