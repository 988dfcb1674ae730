"""Runs the Character service: ``python -m app.character``."""

import logging
import os
import signal
import threading
from concurrent.futures import ThreadPoolExecutor
from functools import partial

import grpc
from grpc_health.v1 import health, health_pb2_grpc

from app.character import character_pb2_grpc
from app.character.catalogue.snapshot import Catalogue
from app.character.catalogue.sync import create_catalogue_listener
from app.character.decisions import Decisions
from app.character.readiness import Readiness
from app.character.service import CharacterService
from app.db.database import DatabaseWatch, create_database
from app.events import retention
from app.events.my import read_user
from app.messaging.broker import broker_connection
from app.runtime import health as probes
from app.runtime import startup
from app.settings import CharacterSettings
from app.tracing import close as close_tracing

logger = logging.getLogger(__name__)

_SPARE_THREADS = 8
"""Extra threads serve health checks and invalid requests while the others wait for the database."""
_OWN_CONNECTIONS = 3
"""Extra database connections for loading the catalogue, checking health and deleting old events."""
_WAITING_MAX = 64
"""The limit of concurrent calls. Further calls get RESOURCE_EXHAUSTED at once."""

_OPTIONS = (
    ("grpc.so_reuseport", 0),
    ("grpc.max_receive_message_length", 16 * 1024),
    # Closing old connections makes clients discover new pods. Running calls finish on the old connection.
    ("grpc.max_connection_age_ms", 120_000),
    ("grpc.max_connection_age_grace_ms", 10_000),
    ("grpc.http2.min_ping_interval_without_data_ms", 5_000),
    ("grpc.keepalive_permit_without_calls", 1),
)


def main() -> None:
    """Serves until SIGTERM. It then accepts calls for the drain period, and finishes the running ones."""
    settings = CharacterSettings()
    startup.configure_process("character", settings)
    stopping = threading.Event()
    for number in (signal.SIGTERM, signal.SIGINT):
        signal.signal(number, lambda *_: stopping.set())

    database = create_database(settings, connections=settings.database_connections + _OWN_CONNECTIONS, is_watched=True)
    decisions = Decisions(database, settings.event_bus)
    catalogue = Catalogue()
    listener = create_catalogue_listener(catalogue, database, broker_connection(settings))
    health_servicer = health.HealthServicer()
    watch = DatabaseWatch(decisions.can_write, pause_seconds=1, patience_seconds=3)
    readiness = Readiness(health_servicer, catalogue, listener, watch)
    server = _create_server(
        settings, CharacterService(catalogue, decisions, partial(read_user, database)), health_servicer
    )

    listener.start()
    readiness.start()
    if settings.event_retention_days:
        retention.start_retention_thread(settings.event_retention_days, database)
    probes.serve(readiness, settings.metrics_port)
    startup.freeze_gc()
    server.start()
    logger.info("serves on port %s", settings.port)
    stopping.wait()

    readiness.begin_shutdown()
    listener.stop()
    # Wait until no client's DNS cache has this pod any more.
    threading.Event().wait(settings.drain_seconds)
    server.stop(settings.shutdown_seconds).wait()
    close_tracing()
    logger.info("has stopped")
    # A normal exit would block on any thread that is waiting for an unresponsive database.
    os._exit(0)


def _create_server(
    settings: CharacterSettings, service: CharacterService, health_servicer: health.HealthServicer
) -> grpc.Server:
    threads = ThreadPoolExecutor(settings.database_connections + _SPARE_THREADS, thread_name_prefix="grpc")
    server = grpc.server(threads, options=_OPTIONS, maximum_concurrent_rpcs=_WAITING_MAX)
    character_pb2_grpc.add_CharacterServiceServicer_to_server(service, server)
    health_pb2_grpc.add_HealthServicer_to_server(health_servicer, server)
    server.add_insecure_port(f"[::]:{settings.port}")
    return server


if __name__ == "__main__":
    main()
