"""docs/explanation/performance.md's model: what to run for so many scans a day.

The constants are figures of the bench: CPU seconds of a scan by component, on cores of the machine that measured them.
"""

import math
from collections.abc import Mapping
from dataclasses import dataclass

from app.settings import ScanWorkerSettings
from tests.bench.pipeline import MODEL_SECONDS
from tests.bench.posts import POSTS_A_SECOND
from tests.bench.usage import COST

WORKER, BROKER = "scan/scan-worker", "rabbitmq/rabbitmq"
REDIS, POSTGRES = "redis/redis", "postgres/postgres"

PEAK = 5.0
"""The busiest second's rate by the day's mean. An assumption: evenings, and a city that wakes up at the same time."""
BUSY = 0.6
"""The share of a core that may be used at the peak. Above it waits grow quickly."""
SLOTS = int(ScanWorkerSettings.model_fields["worker_concurrency"].default)
MODEL_CALLS = 2
MESSAGES = 6
"""Of one scan: vision, rule, answer, reward, and the event to two savers."""
DAYS = (10**4, 10**6, 10**8)


@dataclass(frozen=True)
class Plan:
    """What so many scans a day need at their peak."""

    a_day: int
    a_second: float
    in_flight: int
    """Scans whose model is being asked, by Little's law."""
    workers: int
    apis: int
    """Processes, of which each has a core."""
    broker_cores: float
    redis_cores: float
    postgres_cores: float
    messages_a_second: float
    model_calls_a_second: float


def plan(a_day: int, values: Mapping[str, float]) -> Plan:
    """``values`` are those of the bench's figures, by their names."""
    cost = {name: values.get(COST + name, 0.0) / 1000 for name in (WORKER, BROKER, REDIS, POSTGRES)}
    peak = PEAK * a_day / 86_400
    in_flight = math.ceil(peak * MODEL_SECONDS)
    return Plan(
        a_day=a_day,
        a_second=peak,
        in_flight=in_flight,
        workers=max(math.ceil(in_flight / SLOTS), math.ceil(peak * cost[WORKER] / BUSY)),
        apis=math.ceil(peak / (values[POSTS_A_SECOND] * BUSY)),
        broker_cores=peak * cost[BROKER] / BUSY,
        redis_cores=peak * cost[REDIS] / BUSY,
        postgres_cores=peak * cost[POSTGRES] / BUSY,
        messages_a_second=peak * MESSAGES,
        model_calls_a_second=peak * MODEL_CALLS,
    )
