"""What all contenders of the chain have in common: three steps, of which two may take time, as asking a model does.

Each contender is a program with two roles: ``work`` consumes until SIGTERM, ``drive COUNT RATE`` publishes the first
links. A chain's message is the list of its moments so far (seconds since the epoch): when it was sent, and the start of
each step. The last step adds the end, and writes them all as one line. Every hop is a persistent message to a quorum
queue, is confirmed by the broker, and is acknowledged after its step.

Only the standard library: rivals have environments of their own.
"""

import argparse
import json
import os
import sys
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from urllib.parse import quote

STEPS = ("vision", "rule", "answer")
SHARES = (1 / 3, 0.0, 2 / 3)
"""Of the model's time, by step."""
PUBLISHERS = 8
"""Threads that publish the first links, as in each process of the product's API."""
PREFETCH = 1200

Moments = list[float]


@dataclass(frozen=True)
class Place:
    """Where the contender runs, from its environment."""

    host: str
    user: str
    password: str
    vhost: str
    model_seconds: float
    last: int
    """The chain's last step: 2, or 0 where one hop is measured."""
    output: str

    @classmethod
    def of_environment(cls) -> "Place":
        names = ("HOST", "USERNAME", "PASSWORD", "VHOST")
        host, user, password, vhost = (os.environ[f"RABBITMQ_{name}"] for name in names)
        seconds, last = float(os.environ["BENCH_MODEL_SECONDS"]), int(os.environ["BENCH_LAST_STEP"])
        return cls(host, user, password, vhost, seconds, last, os.environ["BENCH_OUTPUT"])

    @property
    def url(self) -> str:
        user, password, vhost = (quote(part, safe="") for part in (self.user, self.password, self.vhost))
        return f"amqp://{user}:{password}@{self.host}:5672/{vhost}"

    def seconds(self, step: int) -> float:
        return self.model_seconds * SHARES[step]

    def do(self, step: int, moments: Moments) -> Moments:
        """A step as a Celery task does it: the chain's moments with its own start, for the next one."""
        begun = time.time()
        if seconds := self.seconds(step):
            time.sleep(seconds)
        if step == self.last:
            self.write([*moments, begun, time.time()])
        return [*moments, begun]

    def write(self, moments: Moments) -> None:
        """From any process or thread: a short line is appended as a whole."""
        file = os.open(self.output, os.O_WRONLY | os.O_APPEND | os.O_CREAT, 0o600)
        try:
            os.write(file, json.dumps(moments).encode() + b"\n")
        finally:
            os.close(file)


def turns(count: int, per_second: float, publish: Callable[[float], object]) -> None:
    """Calls ``publish`` with the moment of each chain's turn, in ``PUBLISHERS`` threads."""
    begun = time.monotonic()
    with ThreadPoolExecutor(PUBLISHERS) as threads:
        calls = []
        for position in range(count):
            time.sleep(max(0.0, begun + position / per_second - time.monotonic()))
            calls.append(threads.submit(publish, time.time()))
    for call in calls:
        call.result()


def main(work: Callable[[], object], drive: Callable[[int, float], object]) -> None:
    parser = argparse.ArgumentParser(description="One contender of the chain; tests/bench/chains.py runs it.")
    roles = parser.add_subparsers(dest="role", required=True)
    roles.add_parser("work")
    driving = roles.add_parser("drive")
    driving.add_argument("count", type=int)
    driving.add_argument("per_second", type=float)
    arguments = parser.parse_args()
    if arguments.role == "work":
        work()
    else:
        # The CPU time of its imports, which is no chain's.
        sys.stdout.write(f"{time.process_time()}\n")
        drive(arguments.count, arguments.per_second)
