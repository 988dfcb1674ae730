"""Keeps events on their way from PostgreSQL to Kafka: ``python -m app.kafka.outbox``.

Debezium, a connector in Kafka Connect, reads the table ``outbox`` in PostgreSQL's write-ahead log. Here it is given
what it needs: a role, a publication, the topics and its settings. It is started again when it has failed, and begins
anew when its replication slot is gone (slot.py).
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
    Marks,
    Progress,
    Slot,
    drop_slot,
    end_of_log,
    is_broken,
    read_progress,
    read_server,
    read_slot,
    replay,
)
from app.runtime import startup
from app.runtime.health import LoopHealth, serve
from app.settings import OutboxSettings

logger = logging.getLogger(__name__)

LAG_BYTES = Gauge("outbox_lag_bytes", "PostgreSQL's log that Debezium has not confirmed yet.")
IS_RUNNING = Gauge("outbox_connector_running", "1 while Debezium reads the outbox.")
RESTARTS = Counter("outbox_connector_restarts_total", "Times that Debezium was started again after it had failed.")
LOST = Counter("outbox_slots_lost_total", "Times that Debezium's place in PostgreSQL's log was gone.")
IS_REPLAY_PENDING = Gauge("outbox_replay_pending", "1 while events that Kafka may lack have not been sent again.")
REPLAYED = Counter("outbox_events_replayed_total", "Events that were sent again from the store for a new slot.")

ROLE = "debezium"

_PAUSE_SECONDS = 5
_ANSWER_SECONDS = 10
_REASON_CHARACTERS = 200
_STARTS = "Debezium starts"
_OFFSET_IS_GONE = "no longer available on the server"
"""How Debezium fails when the offset that Kafka Connect keeps for it lies before its slot."""
_LOCK = 0x6F757462
"""The key of the advisory lock by which several of these processes take turns."""
_TRANSFORMS = "org.apache.kafka.connect.transforms"
_AS_TEXT = "org.apache.kafka.connect.storage.StringConverter"
_DIRECT = urllib.request.build_opener(urllib.request.ProxyHandler({}))
"""Kafka Connect is a neighbour, which a proxy of the environment cannot reach."""


def connector(settings: OutboxSettings) -> dict[str, str]:
    """Debezium's settings. The password is a variable in the environment of Kafka Connect."""
    return {
        "name": NAME,
        "connector.class": "io.debezium.connector.postgresql.PostgresConnector",
        "tasks.max": "1",
        "database.hostname": settings.postgres_host,
        "database.port": str(settings.postgres_port),
        "database.dbname": settings.postgres_database,
        "database.user": ROLE,
        "database.password": "${env:DEBEZIUM_PASSWORD}",
        # Otherwise it would wait for a quarter of an hour for a primary whose node has died.
        "driver.socketTimeout": str(_ANSWER_SECONDS),
        "topic.prefix": "eco2",
        "plugin.name": "pgoutput",
        "slot.name": NAME,
        "publication.name": NAME,
        "publication.autocreate.mode": "disabled",
        "table.include.list": f"public.{NAME}",
        # Otherwise it would go on at the end of the log when it was killed before it had kept its place.
        "snapshot.mode": "no_data",
        "poll.interval.ms": "100",
        # By which it confirms the log of other tables too.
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
    """What Debezium needs, and whether it runs. Everything may be done again.

    ``beat`` is called while a look takes long but gets on.
    """

    def __init__(self, settings: OutboxSettings, beat: Callable[[], None]) -> None:
        self._settings = settings
        self._beat = beat
        self._connector = connector(settings)
        self._kafka = AdminClient({**settings.kafka}, logger=logger)
        self._database = create_database(settings, connections=1, statement_seconds=_ANSWER_SECONDS)
        self._marks = Marks()
        self._prepared_server = ""

    def look(self) -> str | None:
        """Does what is missing, and says what is still wrong: empty if Debezium runs, None if another process looks.

        Raises what the database, Kafka or Kafka Connect raise while they are away.
        """
        if not self._prepared_server:
            self._prepare_topics()
        try:
            with self._database.connect() as database:
                if not database.scalar(select(func.pg_try_advisory_lock(_LOCK))):
                    return None
                # What a failover loses of these commits is done again, so none has to wait for a standby.
                database.exec_driver_sql("SET synchronous_commit = local")
                database.commit()
                return self._look(database)
        finally:
            # The lock ends with the connection, and the next one leads to whichever server is the primary by then.
            self._database.dispose()

    def _look(self, database: Connection) -> str:
        server, slot = read_server(database), read_slot(database)
        if server != self._prepared_server:
            self._prepare_database(database)
            self._prepared_server = server
        progress = read_progress(database, server, slot)
        is_of_no_use = is_broken(progress, server, slot)
        LAG_BYTES.set(slot.lag_bytes)
        IS_REPLAY_PENDING.set(is_of_no_use or not progress.is_replayed)
        if self._call("GET", "config") != self._connector:
            logger.info("tells Kafka Connect how to read the outbox")
            self._call("PUT", "config", self._connector)
            return _STARTS
        status = self._call("GET", "status") or {"connector": {}, "tasks": []}
        parts = [status["connector"], *status["tasks"]]
        if is_of_no_use or self._has_stale_offset(database, slot, parts):
            self._begin_anew(database, server)
            return _STARTS
        if slot.is_read and progress.is_replayed:
            self._marks.advance(database, progress, slot)
        elif slot.is_read:
            self._replay(database, progress)
        return self._trouble(parts, slot.is_read)

    def _has_stale_offset(self, database: Connection, slot: Slot, parts: list[dict[str, str]]) -> bool:
        """Kafka Connect keeps a place in the log too, which may be one in another server's log.

        Debezium skips all events before it. A server that is put back from its old volume has such a one ahead of it.
        """
        offsets = (self._call("GET", "offsets") or {}).get("offsets", [])
        if not slot.exists:
            return bool(offsets)
        end = end_of_log(database)
        is_ahead = any((one["offset"] or {}).get("lsn", 0) > end for one in offsets)
        return is_ahead or any(_OFFSET_IS_GONE in part.get("trace", "") for part in parts)

    def _trouble(self, parts: list[dict[str, str]], is_read: bool) -> str:
        """Starts what has failed. While Debezium waits for its slot, Kafka Connect says all the same that it runs."""
        if failed := [part.get("trace", "") for part in parts if part.get("state") == "FAILED"]:
            reason = failed[0].partition("\n")[0][:_REASON_CHARACTERS]
            logger.warning("starts Debezium again: %s", reason)
            RESTARTS.inc()
            self._call("POST", "restart?includeTasks=true&onlyFailed=true")
            return f"Debezium has failed: {reason}"
        if parts[0].get("state") == "STOPPED":
            self._call("PUT", "resume")
        return "" if is_read and all(part.get("state") == "RUNNING" for part in parts) else _STARTS

    def _prepare_database(self, database: Connection) -> None:
        """A role that can read the outbox and nothing else, and what it may read there. A copy may lack both."""
        run = database.exec_driver_sql
        if run(f"SELECT 1 FROM pg_roles WHERE rolname = '{ROLE}'").first() is None:
            run(f"CREATE ROLE {ROLE}")
        # Hashed here, so that no log of the server has it.
        password = self._settings.debezium_password.get_secret_value().encode()
        libpq = cast(psycopg.Connection, database.connection.driver_connection).pgconn
        verifier = libpq.encrypt_password(password, ROLE.encode(), b"scram-sha-256").decode()
        run(f"ALTER ROLE {ROLE} LOGIN REPLICATION PASSWORD '{verifier}'")
        # Debezium reports every 10 s, and CloudNativePG would end its connection after 5 s of silence.
        run(f"ALTER ROLE {ROLE} SET wal_sender_timeout = '30s'")
        run(f"GRANT SELECT ON {NAME} TO {ROLE}")
        if run(f"SELECT 1 FROM pg_publication WHERE pubname = '{NAME}'").first() is None:
            run(f"CREATE PUBLICATION {NAME} FOR TABLE {NAME} WITH (publish = 'insert')")
        database.commit()

    def _begin_anew(self, database: Connection, server: str) -> None:
        """For a place in the log that is gone: PostgreSQL has deleted it, or another server is the primary."""
        self._call("PUT", "stop")
        self._beat()
        # Refused until it has stopped: then the next look tries again.
        self._call("DELETE", "offsets")
        drop_slot(database, server)
        logger.warning("Debezium's place in the log is gone: it begins anew")
        LOST.inc()
        self._call("PUT", "resume")

    def _replay(self, database: Connection, progress: Progress) -> None:
        total = 0
        for sent in replay(database, progress):
            total += sent
            REPLAYED.inc(sent)
            self._beat()
        IS_REPLAY_PENDING.set(0)
        logger.info("has sent %d events again, those after position %d", total, progress.delivered)

    def _prepare_topics(self) -> None:
        """Those that are missing: who has made the others may not let us make any."""
        there = self._kafka.list_topics(timeout=_ANSWER_SECONDS).topics
        wanted = [
            NewTopic(
                topic.name,
                num_partitions=topic.partitions,
                replication_factor=self._settings.kafka_replicas,
                config={"retention.ms": str(int(topic.retention.total_seconds() * 1000))},
            )
            for topic in topology.TOPICS
            if topic.name not in there
        ]
        if wanted:
            for made in self._kafka.create_topics(wanted, request_timeout=_ANSWER_SECONDS).values():
                made.result()

    def _call(self, method: str, what: str, body: dict[str, str] | None = None) -> Any:
        """Asks Kafka Connect about the connector; None if it does not know it."""
        request = urllib.request.Request(
            f"{self._settings.kafka_connect_url}connectors/{NAME}/{what}",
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
    startup.configure("outbox", settings)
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
            if (trouble := outbox.look()) is not None:
                health.trouble = trouble
        except (OSError, SQLAlchemyError, KafkaException) as error:
            # The driver's own words; SQLAlchemy's carry the statement and its values.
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
