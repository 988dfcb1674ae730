"""Estimates the pods and cores that a number of scans per day needs, from the CPU times that the benchmark measured."""

import math
from collections.abc import Mapping
from dataclasses import dataclass

from app.settings import ScanWorkerSettings
from tests.bench.pipeline import MODEL_SECONDS
from tests.bench.posts import POSTS_A_SECOND
from tests.bench.usage import COST

WORKER = "scan/scan-worker"
BROKER = "rabbitmq/rabbitmq"
REDIS = "redis/redis"
POSTGRES = "postgres/postgres"

PEAK = 5.0
"""The assumed ratio of the peak rate to the daily average."""
BUSY = 0.6
"""The highest planned CPU utilization. Above it, waiting times grow quickly."""
SLOTS = int(ScanWorkerSettings.model_fields["worker_concurrency"].default)
DAYS = (10**4, 10**5, 10**6)


@dataclass(frozen=True)
class Plan:
    """The resources needed at the peak."""

    a_day: int
    a_second: float
    in_flight: int
    """The number of scans that wait for the model, by Little's law."""
    workers: int
    apis: int
    """The number of API processes. Each uses one core."""
    broker_cores: float
    redis_cores: float
    postgres_cores: float


def plan(a_day: int, values: Mapping[str, float]) -> Plan:
    """``values`` maps the name of each benchmark figure to its value."""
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
    )
