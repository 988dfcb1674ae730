"""The broker applies our settings in each release series, although their keys and defaults differ."""

from infra.library.rabbitmq.cluster import RAFT_WAL_BYTES
from lab.builder.images import get_selected_series
from tests.common.clients import Broker
from tests.containers.support.application import Application


def test_broker_runs_the_selected_series(broker: Broker) -> None:
    assert broker.http.get("/api/overview").json()["rabbitmq_version"].startswith(f"{get_selected_series()}.")


def test_quorum_queues_use_the_configured_wal_size(application: Application) -> None:
    size = application.rabbitmqctl("eval", "maps:get(wal_max_size_bytes, ra_system:fetch(quorum_queues)).")
    assert int(size) == RAFT_WAL_BYTES


def test_transient_queues_are_permitted(broker: Broker) -> None:
    """A broker that refuses them does not boot after an upgrade if one exists."""
    broker.declare_transient_queue("transient")
    assert broker.http.delete(f"/api/queues/{broker.vhost}/transient").status_code == 204
