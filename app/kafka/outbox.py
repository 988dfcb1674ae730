"""Sets up and supervises Debezium, which copies events from PostgreSQL to Kafka.

Debezium is a Kafka Connect connector that reads the table ``outbox`` from PostgreSQL's write-ahead log. This program
creates its role, publication, topics and configuration. It restarts Debezium after a failure, and resets it when its
replication slot is lost (slot.py).
"""

import argparse
import json
import logging
import signal
import sys
import threading
import urllib.error
import urllib.request
from collections.abc import Callable
from typing import Any, cast

import psycopg
from confluent_kafka import KafkaException
from confluent_kafka.admin import AdminClient, NewTopic  # type: ignore[attr-defined]
from prometheus_client import Counter, Gauge
from sqlalchemy import Connection, func, select
from sqlalchemy.exc import SQLAlchemyError

from app import topology
from app.db.database import create_database
from app.events import CONTENT_TYPE
from app.kafka.slot import (
    NAME,
    DeliveryTracker,
    Progress,
    ReplicationSlot,
    drop_slot,
    end_of_log,
    is_broken,
    read_progress,
    read_server,
    read_slot,
    resend_missed_events,
)
from app.runtime import startup
from app.runtime.health import LoopHealth, serve
from app.settings import OutboxSettings

logger = logging.getLogger(__name__)

LAG_BYTES = Gauge("outbox_lag_bytes", "Bytes of write-ahead log that Debezium has not confirmed yet.")
IS_RUNNING = Gauge("outbox_connector_running", "1 while Debezium reads the outbox.")
RESTARTS = Counter("outbox_connector_restarts_total", "Restarts of Debezium after a failure.")
LOST = Counter("outbox_slots_lost_total", "Times that Debezium lost its replication slot.")
IS_REPLAY_PENDING = Gauge("outbox_replay_pending", "1 while events that Kafka may lack have not been resent.")
REPLAYED = Counter("outbox_events_replayed_total", "Events that were resent from the store for a new slot.")

ROLE = "debezium"

_PAUSE_SECONDS = 5
_ANSWER_SECONDS = 10
_REASON_CHARACTERS = 200
_STARTS = "Debezium starts"
_OFFSET_IS_GONE = "no longer available on the server"
"""Part of Debezium's error when the offset stored by Kafka Connect is older than the replication slot."""
_LOCK = 0x6F757462
"""The key of the advisory lock that lets only one of these processes act at a time."""
_TRANSFORMS = "org.apache.kafka.connect.transforms"
_AS_TEXT = "org.apache.kafka.connect.storage.StringConverter"
_DIRECT = urllib.request.build_opener(urllib.request.ProxyHandler({}))
"""Bypasses any proxy from the environment, because a proxy cannot reach Kafka Connect."""


def build_connector_config(settings: OutboxSettings) -> dict[str, str]:
    """Returns Debezium's configuration. Kafka Connect reads the password from its own environment."""
    return {
        "name": NAME,
        "connector.class": "io.debezium.connector.postgresql.PostgresConnector",
        "tasks.max": "1",
        "database.hostname": settings.postgres_host,
        "database.port": str(settings.postgres_port),
        "database.dbname": settings.postgres_database,
        "database.user": ROLE,
        "database.password": "${env:DEBEZIUM_PASSWORD}",
        # Without this timeout, Debezium would wait 15 minutes for a primary on a dead node.
        "driver.socketTimeout": str(_ANSWER_SECONDS),
        "topic.prefix": "eco2",
        "plugin.name": "pgoutput",
        "slot.name": NAME,
        "publication.name": NAME,
        "publication.autocreate.mode": "disabled",
        "table.include.list": f"public.{NAME}",
        # Otherwise, Debezium would skip to the end of the log if it were killed before storing its first offset.
        "snapshot.mode": "no_data",
        "poll.interval.ms": "100",
        # Heartbeats let Debezium also confirm log entries of other tables.
        "heartbeat.interval.ms": "10000",
        "topic.creation.default.partitions": "1",
        "topic.creation.default.replication.factor": str(settings.kafka_replicas),
        "producer.override.compression.type": "lz4",
        "key.converter": _AS_TEXT,
        "value.converter": _AS_TEXT,
        "transforms": "outbox,type",
        "transforms.outbox.type": "io.debezium.transforms.outbox.EventRouter",
        "transforms.outbox.route.topic.replacement": "${routedByValue}",
        "transforms.type.type": f"{_TRANSFORMS}.InsertHeader",
        "transforms.type.header": "content-type",
        "transforms.type.value.literal": CONTENT_TYPE,
    }


class Outbox:
    """Creates what Debezium needs and checks that it runs. All operations are idempotent.

    ``beat`` is called to report progress during a long ``reconcile``.
    """

    def __init__(self, settings: OutboxSettings, beat: Callable[[], None]) -> None:
        self._settings = settings
        self._beat = beat
        self._connector = build_connector_config(settings)
        self._kafka = AdminClient({**settings.kafka}, logger=logger)
        self._database = create_database(settings, connections=1, statement_seconds=_ANSWER_SECONDS)
        self._marks = DeliveryTracker()
        self._prepared_server = ""

    def reconcile(self) -> str | None:
        """Reconciles once. Returns the remaining problem, "" if Debezium runs, or None if another process has the lock.

        Propagates the errors of the database, Kafka and Kafka Connect while they are unavailable.
        """
        if not self._prepared_server:
            self._prepare_topics()
        try:
            with self._database.connect() as database:
                if not database.scalar(select(func.pg_try_advisory_lock(_LOCK))):
                    return None
                # These commits need not wait for a standby, because any that a failover loses are repeated.
                database.exec_driver_sql("SET synchronous_commit = local")
                database.commit()
                return self._reconcile_connector(database)
        finally:
            # Closing the connection releases the lock. The next connection goes to the current primary.
            self._database.dispose()

    def _reconcile_connector(self, database: Connection) -> str:
        server = read_server(database)
        slot = read_slot(database)
        if server != self._prepared_server:
            self._prepare_database(database)
            self._prepared_server = server
        progress = read_progress(database, server, slot)
        is_of_no_use = is_broken(progress, server, slot)
        LAG_BYTES.set(slot.lag_bytes)
        IS_REPLAY_PENDING.set(is_of_no_use or not progress.is_replayed)
        if self._call_connect_api("GET", "config") != self._connector:
            logger.info("configuring Debezium in Kafka Connect")
            self._call_connect_api("PUT", "config", self._connector)
            return _STARTS
        status = self._call_connect_api("GET", "status") or {"connector": {}, "tasks": []}
        parts = [status["connector"], *status["tasks"]]
        if is_of_no_use or self._has_stale_offset(database, slot, parts):
            self._reset_connector(database, server)
            return _STARTS
        if slot.is_read and progress.is_replayed:
            self._marks.record_confirmed_position(database, progress, slot)
        elif slot.is_read:
            self._replay_missed_events(database, progress)
        return self._restart_failed_tasks(parts, slot.is_read)

    def _has_stale_offset(self, database: Connection, slot: ReplicationSlot, parts: list[dict[str, str]]) -> bool:
        """Returns whether the offset in Kafka Connect is invalid, for example because it is from another server's log.

        Debezium skips all events before that offset. If a server is restored from an old volume, the offset is ahead of
        its log.
        """
        offsets = (self._call_connect_api("GET", "offsets") or {}).get("offsets", [])
        if not slot.exists:
            return bool(offsets)
        end = end_of_log(database)
        is_ahead = any((offset["offset"] or {}).get("lsn", 0) > end for offset in offsets)
        return is_ahead or any(_OFFSET_IS_GONE in part.get("trace", "") for part in parts)

    def _restart_failed_tasks(self, parts: list[dict[str, str]], is_read: bool) -> str:
        """Restarts failed tasks and returns the remaining problem.

        ``is_read`` is needed because Kafka Connect reports RUNNING even while Debezium waits for its slot.
        """
        if failed := [part.get("trace", "") for part in parts if part.get("state") == "FAILED"]:
            reason = failed[0].partition("\n")[0][:_REASON_CHARACTERS]
            logger.warning("restarting Debezium: %s", reason)
            RESTARTS.inc()
            self._call_connect_api("POST", "restart?includeTasks=true&onlyFailed=true")
            return f"Debezium has failed: {reason}"
        if parts[0].get("state") == "STOPPED":
            self._call_connect_api("PUT", "resume")
        return "" if is_read and all(part.get("state") == "RUNNING" for part in parts) else _STARTS

    def _prepare_database(self, database: Connection) -> None:
        """Creates the publication of the outbox, and Debezium's role. A copied database may lack both.

        PostgreSQL cannot limit REPLICATION to one table, so the role's password gives read access to the whole server.
        """
        run = database.exec_driver_sql
        if run(f"SELECT 1 FROM pg_roles WHERE rolname = '{ROLE}'").first() is None:
            run(f"CREATE ROLE {ROLE}")
        # Hash the password here, so that it never appears in the server's log.
        password = self._settings.debezium_password.get_secret_value().encode()
        libpq = cast(psycopg.Connection, database.connection.driver_connection).pgconn
        verifier = libpq.encrypt_password(password, ROLE.encode(), b"scram-sha-256").decode()
        run(f"ALTER ROLE {ROLE} LOGIN REPLICATION PASSWORD '{verifier}'")
        # Debezium reports every 10 s, and CloudNativePG would end its connection after 5 s of silence.
        run(f"ALTER ROLE {ROLE} SET wal_sender_timeout = '30s'")
        # From CloudNativePG 1.31 on, a new database accepts only the roles that have this privilege.
        quoted_name = run("SELECT quote_ident(current_database())").scalar_one()
        run(f"GRANT CONNECT ON DATABASE {quoted_name} TO {ROLE}")
        run(f"GRANT SELECT ON {NAME} TO {ROLE}")
        if run(f"SELECT 1 FROM pg_publication WHERE pubname = '{NAME}'").first() is None:
            run(f"CREATE PUBLICATION {NAME} FOR TABLE {NAME} WITH (publish = 'insert')")
        database.commit()

    def _reset_connector(self, database: Connection, server: str) -> None:
        """Resets Debezium after its log position is lost, because the log was deleted or the primary has changed."""
        self._call_connect_api("PUT", "stop")
        self._beat()
        # Kafka Connect rejects this until the connector has stopped. The next look then tries again.
        self._call_connect_api("DELETE", "offsets")
        drop_slot(database, server)
        logger.warning("Debezium lost its replication slot; creating a new one")
        LOST.inc()
        self._call_connect_api("PUT", "resume")

    def _replay_missed_events(self, database: Connection, progress: Progress) -> None:
        total = 0
        for sent in resend_missed_events(database, progress):
            total += sent
            REPLAYED.inc(sent)
            self._beat()
        IS_REPLAY_PENDING.set(0)
        logger.info("resent %d events after position %d", total, progress.delivered)

    def _prepare_topics(self) -> None:
        """Creates only the missing topics, because the account may lack the permission to create any."""
        existing = self._kafka.list_topics(timeout=_ANSWER_SECONDS).topics
        missing = [
            NewTopic(
                topic.name,
                num_partitions=topic.partitions,
                replication_factor=self._settings.kafka_replicas,
                config={"retention.ms": str(int(topic.retention.total_seconds() * 1000))},
            )
            for topic in topology.TOPICS
            if topic.name not in existing
        ]
        if missing:
            for creation in self._kafka.create_topics(missing, request_timeout=_ANSWER_SECONDS).values():
                creation.result()

    def _call_connect_api(self, method: str, path: str, body: dict[str, str] | None = None) -> Any:
        """Calls Kafka Connect's REST API for the connector. Returns None if the connector does not exist."""
        request = urllib.request.Request(
            f"{self._settings.kafka_connect_url}connectors/{NAME}/{path}",
            method=method,
            data=None if body is None else json.dumps(body).encode(),
            headers={"Content-Type": "application/json"},
        )
        try:
            with _DIRECT.open(request, timeout=_ANSWER_SECONDS) as answer:
                return json.loads(answer.read() or "null")
        except urllib.error.HTTPError as error:
            if error.code == 404:
                return None
            raise


class OutboxHealth(LoopHealth):
    """Ready while Debezium runs."""

    trouble = _STARTS

    @property
    def is_ready(self) -> bool:
        return self.is_alive and not self.trouble

    @property
    def complaint(self) -> str:
        return self.trouble if self.is_alive else super().complaint


def main() -> int:
    """Runs until SIGTERM."""
    argparse.ArgumentParser(prog="python -m app.kafka.outbox", description=__doc__).parse_args()
    settings = OutboxSettings()
    startup.configure_process("outbox", settings)
    stopping = threading.Event()
    for number in (signal.SIGTERM, signal.SIGINT):
        signal.signal(number, lambda *_: stopping.set())
    health = OutboxHealth()
    outbox = Outbox(settings, health.beat)
    serve(health, settings.metrics_port)
    startup.freeze_gc()
    while not stopping.is_set():
        before = health.trouble
        try:
            if (problem := outbox.reconcile()) is not None:
                health.trouble = problem
        except (OSError, SQLAlchemyError, KafkaException) as error:
            # Use the driver's message, because SQLAlchemy's includes the statement and its values.
            cause = getattr(error, "orig", None) or error
            health.trouble = f"{type(cause).__name__}: {str(cause).partition(chr(10))[0]}"
        if health.trouble != before:
            logger.info(health.trouble or "Debezium reads the outbox")
        IS_RUNNING.set(not health.trouble)
        health.beat()
        stopping.wait(_PAUSE_SECONDS)
    return 0


if __name__ == "__main__":
    sys.exit(main())
