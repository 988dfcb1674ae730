"""Code shared by the contenders of the chain benchmark: three steps, two of which may sleep like a model call.

Each contender is a program with two roles: ``work`` consumes until SIGTERM, and ``drive COUNT RATE`` publishes the
first message of each chain. A message is a list of Unix timestamps: the send time and the start of each step so far.
The last step adds the end time and writes the list as one line. Every hop is a persistent message to a quorum queue,
confirmed by the broker and acknowledged after its step.

This module uses only the standard library, because the other frameworks have their own environments.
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
"""Each step's share of the model's time."""
PUBLISHERS = 8
"""The number of threads that publish first messages, as in each process of the product's API."""
PREFETCH = 1200

Moments = list[float]


@dataclass(frozen=True)
class Config:
    """The contender's settings, read from environment variables."""

    host: str
    user: str
    password: str
    vhost: str
    model_seconds: float
    last: int
    """The chain's last step: 2, or 0 to measure a single hop."""
    output: str

    @classmethod
    def from_environment(cls) -> "Config":
        names = ("HOST", "USERNAME", "PASSWORD", "VHOST")
        host, user, password, vhost = (os.environ[f"RABBITMQ_{name}"] for name in names)
        seconds = float(os.environ["BENCH_MODEL_SECONDS"])
        last = int(os.environ["BENCH_LAST_STEP"])
        return cls(host, user, password, vhost, seconds, last, os.environ["BENCH_OUTPUT"])

    @property
    def url(self) -> str:
        user, password, vhost = (quote(part, safe="") for part in (self.user, self.password, self.vhost))
        return f"amqp://{user}:{password}@{self.host}:5672/{vhost}"

    def seconds(self, step: int) -> float:
        return self.model_seconds * SHARES[step]

    def do(self, step: int, moments: Moments) -> Moments:
        """Runs a step as a Celery task would, and returns the timestamps with this step's start time appended."""
        start = time.time()
        if seconds := self.seconds(step):
            time.sleep(seconds)
        if step == self.last:
            self.write([*moments, start, time.time()])
        return [*moments, start]

    def write(self, moments: Moments) -> None:
        """Appends one line. This is safe from any process or thread, because short appends are atomic."""
        file = os.open(self.output, os.O_WRONLY | os.O_APPEND | os.O_CREAT, 0o600)
        try:
            os.write(file, json.dumps(moments).encode() + b"\n")
        finally:
            os.close(file)


def publish_at_rate(count: int, per_second: float, publish: Callable[[float], object]) -> None:
    """Calls ``publish`` with each chain's scheduled time, from ``PUBLISHERS`` threads."""
    start = time.monotonic()
    with ThreadPoolExecutor(PUBLISHERS) as threads:
        calls = []
        for position in range(count):
            time.sleep(max(0.0, start + position / per_second - time.monotonic()))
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
        # Report the CPU time of the imports, so that it is not attributed to the chains.
        sys.stdout.write(f"{time.process_time()}\n")
        drive(arguments.count, arguments.per_second)
