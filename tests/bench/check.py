"""Measures the whole process of `eco2 check` for 100 and 1,000 queues, on Linux: ``python -m tests.bench.check``."""

import json
import os
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from tempfile import TemporaryDirectory

from eco2._base.console import say

MOST_SECONDS = 1
HIGHEST_RATIO = 15
MOST_MIB = 300
RUNS = 3
SECTIONS = {"Exchange": "exchanges", "Queue": "queues", "Binding": "bindings"}
SPEC_FIELDS = {"destination_type": "destinationType", "routing_key": "routingKey"}
Objects = Iterator[tuple[str, dict]]


def declare_exchanges() -> Objects:
    for name in ("events", "dead"):
        yield "Exchange", {"name": name, "type": "topic", "durable": True}


def declare_queue(name: str, source: str, keys: list[str], arguments: dict) -> Objects:
    yield "Queue", {"name": name, "durable": True, "arguments": arguments}
    for key in keys:
        yield "Binding", {"source": source, "destination": name, "destination_type": "queue", "routing_key": key}


def own_dead_letter_queues(count: int) -> Objects:
    yield from declare_exchanges()
    for number in range(count // 2):
        keys = [f"shop.{number}.#"]
        yield from declare_queue(f"work.{number}", "events", keys, {"x-dead-letter-exchange": "dead"})
        yield from declare_queue(f"dead.{number}", "dead", keys, {})


def shared_retry_queue(count: int) -> Objects:
    """The patterns of each queue overlap with those of all others."""
    yield from declare_exchanges()
    yield from declare_queue("retry", "dead", ["#"], {"x-message-ttl": 1000, "x-dead-letter-exchange": "events"})
    for number in range(count - 1):
        keys = [f"a{number}.#", f"*.b{number}.*", f"#.c{number}"]
        yield from declare_queue(f"work.{number}", "events", keys, {"x-dead-letter-exchange": "dead"})


def format_definitions(objects: Objects) -> str:
    document = {section: [] for section in SECTIONS.values()}
    for kind, fields in objects:
        document[SECTIONS[kind]].append(fields)
    return json.dumps(document, indent=2)


def format_manifests(objects: Objects) -> str:
    documents = []
    for number, (kind, fields) in enumerate(objects):
        spec = {SPEC_FIELDS.get(name, name): value for name, value in fields.items()}
        spec["rabbitmqClusterReference"] = {"name": "mq"}
        header = f"apiVersion: rabbitmq.com/v1beta1\nkind: {kind}\nmetadata:\n  name: object-{number}"
        documents.append(f"{header}\nspec: {json.dumps(spec)}\n")
    return "---\n".join(documents)


def measure(folder: str, text: str) -> tuple[float, float]:
    """Returns the CPU seconds and the peak MiB of one run. The folder keeps the bytecode, as an installation does."""
    file = Path(folder, "topology")
    file.write_text(text)
    command = [sys.executable, "-E", "-X", f"pycache_prefix={folder}", "-m", "eco2", "check", file]
    with subprocess.Popen(command, stdout=subprocess.DEVNULL) as process:
        _, status, usage = os.wait4(process.pid, 0)
    if status:
        sys.exit("The command has failed on a topology without mistakes.")
    return usage.ru_utime + usage.ru_stime, usage.ru_maxrss / 1024


def main(folder: str) -> None:
    is_met = True
    for shape in (own_dead_letter_queues, shared_retry_queue):
        for label, write in (("JSON", format_definitions), ("YAML", format_manifests)):
            small, _ = min(measure(folder, write(shape(100))) for _ in range(RUNS))
            large, memory = measure(folder, write(shape(1000)))
            say(
                f"{shape.__name__}, {label}: {small:.2f} s for 100 queues, {large:.2f} s and {memory:.0f} MiB for 1,000"
            )
            is_met &= small < MOST_SECONDS and large <= HIGHEST_RATIO * small and memory <= MOST_MIB
    if not is_met:
        sys.exit(f"100 queues may take {MOST_SECONDS} s, and 1,000 {HIGHEST_RATIO} times as long and {MOST_MIB} MiB.")


if __name__ == "__main__":
    with TemporaryDirectory() as temporary:
        main(temporary)
