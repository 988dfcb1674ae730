"""Compares the cost of checking 1,000 and 100 queues: ``python -m tests.bench.topology_size``."""

import resource
import sys
import time
from collections.abc import Callable, Iterator
from multiprocessing import get_context

from eco2._routing.findings import group_problems, list_problems
from policies.resources import Resource, Stack
from policies.topology.vhosts import read_topologies
from tests.common.policies.topologies import analyze, binding, exchange, plain, policy, queue

HIGHEST_RATIO = 15
MOST_SECONDS = 1
"""For 100 queues in the model. The pack also decodes each resource, and runs all other rules."""
MOST_MEBIBYTES = 300
RUNS = 2

Shape = Callable[[int], Iterator[Resource]]
Check = Callable[[list[Resource]], float]


def dead_letter_queues(queues: int) -> Iterator[Resource]:
    """Yields work queues and their dead-letter queues, each with a policy and a topic binding."""
    yield exchange("dead", "topic")
    for number in range(queues // 2):
        work = f"w{number}"
        for name, source, limits in (
            (work, "events", {"dead_letter_exchange": "dead"}),
            (f"{work}_dead", "dead", {"delivery_limit": -1}),
        ):
            yield queue(name)
            yield policy(name, **limits)
            yield binding(source, name, f"shop.{work}.#")


def overlapping_patterns(queues: int) -> Iterator[Resource]:
    """Yields queues that share a retry queue. Each pattern overlaps with two thirds of the others."""
    yield queue("retry", x_message_ttl=5000, x_dead_letter_exchange="events")
    yield binding("amq.fanout", "retry")
    for number in range(queues):
        yield queue(f"w{number}", x_dead_letter_exchange="amq.fanout")
        yield binding("events", f"w{number}", ("a{}.#", "*.b{}.*", "#.c{}")[number % 3].format(number))


def copied_retries(queues: int) -> Iterator[Resource]:
    """Yields subscribers whose retries reach all of them."""
    for number in range(queues // 2):
        yield queue(f"w{number}", x_dead_letter_exchange="", x_dead_letter_routing_key=f"r{number}")
        yield queue(f"r{number}", x_message_ttl=5000, x_dead_letter_exchange="events", x_dead_letter_routing_key="paid")
        yield binding("events", f"w{number}", "paid")


def time_call(call: Callable[[], object]) -> float:
    start = time.process_time()
    call()
    return time.process_time() - start


def model(resources: list[Resource]) -> float:
    [vhost] = (topology.vhost for topology in read_topologies(Stack(tuple(resources))).values())
    return time_call(lambda: group_problems(list_problems(vhost)))


def pack(resources: list[Resource]) -> float:
    return time_call(lambda: analyze(resources))


def pack_with_style(resources: list[Resource]) -> float:
    return time_call(lambda: analyze(resources, {"enforce-queue-style": {"vhosts": ["*"]}}))


def run_once(check: Check, shape: Shape, queues: int) -> tuple[float, float]:
    seconds = check([plain("Vhost", "shop", name="shop"), exchange("events", "topic"), *shape(queues)])
    return seconds, resource.getrusage(resource.RUSAGE_SELF).ru_maxrss / (2**20 if sys.platform == "darwin" else 2**10)


def measure(check: Check, shape: Shape, queues: int) -> tuple[float, float]:
    """Returns the lowest CPU time, with its peak memory in MiB. Each run has a new process, so that no cache helps."""
    with get_context("fork").Pool(1, maxtasksperchild=1) as pool:
        return min(pool.apply(run_once, (check, shape, queues)) for _ in range(RUNS))


def main() -> None:
    shapes = (dead_letter_queues, overlapping_patterns, copied_retries)
    cases = [(check, shape) for check in (model, pack) for shape in shapes]
    has_failed = False
    for check, shape in (*cases, (pack_with_style, dead_letter_queues)):
        small, _ = measure(check, shape, 100)
        large, memory = measure(check, shape, 1000)
        figures = f"{small:.2f} s for 100 queues, {large:.2f} s and {memory:.0f} MiB for 1,000"
        sys.stdout.write(f"{check.__name__}, {shape.__name__}: {figures}: {large / small:.1f} times\n")
        has_failed |= (
            (check is model and small > MOST_SECONDS) or large > HIGHEST_RATIO * small or memory > MOST_MEBIBYTES
        )
    if has_failed:
        sys.exit(f"The limits are {MOST_SECONDS} s for 100 queues, {HIGHEST_RATIO} times, and {MOST_MEBIBYTES} MiB.")


if __name__ == "__main__":
    main()
