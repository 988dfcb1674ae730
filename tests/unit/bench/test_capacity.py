"""Tests the capacity predictions and the constants that they use."""

from tests.bench.capacity import plan


def test_capacity_plan_covers_peak_with_headroom() -> None:
    costs = {"scan/scan-worker": 12.5, "rabbitmq/rabbitmq": 6.0, "redis/redis": 2.4, "postgres/postgres": 1.8}
    found = plan(10**6, {f"CPU of a scan: {name}": ms for name, ms in costs.items()} | {"POST, highest rate": 50.0})
    assert (round(found.a_second, 1), found.in_flight) == (57.9, 608)
    assert found.workers == 2
    assert found.apis == 2
    assert round(found.broker_cores, 2) == 0.58
