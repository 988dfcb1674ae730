import urllib.error
import urllib.request

import pytest

from app.runtime.health import STILL_SECONDS, ConsumerHealth, serve
from tests.common.app.fakes import Clock


@pytest.fixture
def health(clock: Clock) -> ConsumerHealth:
    return ConsumerHealth(clock)


def test_disconnected_worker_is_alive_but_not_ready(health: ConsumerHealth, clock: Clock) -> None:
    health.consuming()
    health.connecting()
    clock.now += 10 * STILL_SECONDS
    assert health.is_alive, "the broker outage failed the liveness check"
    assert not health.is_ready


def test_stalled_loop_fails_liveness(health: ConsumerHealth, clock: Clock) -> None:
    health.consuming()
    assert (health.is_alive, health.is_ready) == (True, True)
    clock.now += STILL_SECONDS
    assert not health.is_alive


def test_heartbeat_keeps_worker_alive(health: ConsumerHealth, clock: Clock) -> None:
    health.consuming()
    clock.now += STILL_SECONDS - 1
    health.beat()
    clock.now += STILL_SECONDS - 1
    assert health.is_alive


def test_stopping_worker_is_alive_but_not_ready(health: ConsumerHealth, clock: Clock) -> None:
    health.consuming()
    health.going_down()
    clock.now += STILL_SECONDS
    assert health.is_alive, "the liveness check fails during a graceful shutdown"
    assert not health.is_ready


def test_probes_and_metrics_are_served_over_http(health: ConsumerHealth) -> None:
    server = serve(health, 0)
    base = f"http://127.0.0.1:{server.server_address[1]}"
    try:
        with pytest.raises(urllib.error.HTTPError, match="503") as unready:
            urllib.request.urlopen(f"{base}/readyz")
        assert b"rabbitmq" in unready.value.read()
        assert urllib.request.urlopen(f"{base}/livez").status == 200
        assert b"python_info" in urllib.request.urlopen(f"{base}/metrics").read()
    finally:
        server.shutdown()
