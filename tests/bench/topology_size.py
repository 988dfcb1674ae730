"""Compares the policy pack's CPU time for 1,000 and for 100 queues: ``python -m tests.bench.topology_size``."""

import sys
import time
from collections.abc import Iterator

from policies.resources import Resource
from tests.unit.policies.topologies import analyze, binding, exchange, plain, policy, queue

HIGHEST_RATIO = 15
RUNS = 2


def declare(queues: int, prefix: str) -> Iterator[Resource]:
    """Yields work queues and their dead-letter queues, each with a policy and a topic binding."""
    yield plain("Vhost", "shop", name="shop")
    yield from (exchange(name, "topic") for name in ("events", "dead"))
    for number in range(queues // 2):
        work = f"{prefix}w{number}"
        for name, source, limits in (
            (work, "events", {"dead_letter_exchange": "dead"}),
            (f"{work}_dead", "dead", {"delivery_limit": -1}),
        ):
            yield queue(name)
            yield policy(name, **limits)
            yield binding(source, name, f"shop.{work}.#")


def measure(queues: int, styled: list[str]) -> float:
    """Returns the lowest CPU time. Each run has new names, so that no cache helps."""
    times = []
    for run in range(RUNS):
        resources = list(declare(queues, f"q{queues}s{len(styled)}r{run}"))
        start = time.process_time()
        analyze(resources, {"enforce-queue-style": {"vhosts": styled}})
        times.append(time.process_time() - start)
    return min(times)


def main() -> None:
    for label, styled in (("without the style rules", []), ("with the style rules", ["*"])):
        small = measure(100, styled)
        large = measure(1000, styled)
        sys.stdout.write(f"{label}: {small:.2f} s for 100 queues, {large:.2f} s for 1,000: {large / small:.1f} times\n")
        if large > HIGHEST_RATIO * small:
            sys.exit(f"The ratio must be at most {HIGHEST_RATIO}.")


if __name__ == "__main__":
    main()
