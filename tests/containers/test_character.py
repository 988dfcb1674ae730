"""The Character service in two containers, which share a catalogue. Each decision is made once and stored."""

import json
import time
import uuid
from collections import Counter
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager, suppress

import pytest

from app import topology
from app.character.client import CharacterClient, CharacterUnavailable
from app.db.tables import metadata
from app.domain.rewards import Classification, Reward, RewardRequest, RewardStatus
from app.rules import RECYCLABLE
from tests.common.clients import Broker, Json, wait_for
from tests.common.processes import frozen
from tests.containers.support.application import CHARACTER, Application

BOTH = (CHARACTER, "character-2")
GRPC_PORT = 50051
BROKER_PORT = 5672
POSTGRES_PORT = 5432
PAPER = Classification(major_category=RECYCLABLE, middle_category="종이")
ANSWER_SECONDS = 20
DEADLINE_SECONDS = 2
"""A short deadline, for calls that cannot succeed."""
MARGIN_SECONDS = 10
"""A margin for busy machines."""


@pytest.fixture(scope="module")
def clients(application: Application) -> Iterator[list[CharacterClient]]:
    """Provides one client per container."""
    with application.running(BOTH[1], DRAIN_SECONDS="0.1"):
        clients = [client_of(application, name) for name in BOTH]
        yield clients
        for client in clients:
            client.close()


def client_of(application: Application, name: str, timeout_seconds: float = ANSWER_SECONDS) -> CharacterClient:
    return CharacterClient("127.0.0.1", application.port(name, GRPC_PORT), timeout_seconds=timeout_seconds)


@pytest.fixture
def client(clients: list[CharacterClient]) -> CharacterClient:
    return clients[0]


@pytest.fixture(scope="module")
def paper(application: Application) -> Iterator[str]:
    """Provides the code of the character that paper earns, and undoes changes to it afterwards."""
    [before] = [row for row in run_catalogue_cli(application, "list") if row["match_label"] == PAPER.middle_category]
    yield before["code"]
    run_catalogue_cli(application, "change", before["code"], "--dialog", before["dialog"])


def new_id() -> str:
    return str(uuid.uuid4())


def request_reward(client: CharacterClient, task_id: str, user_id: str) -> Reward:
    """Requests the reward for a clean paper item."""
    request = RewardRequest(task_id=task_id, user_id=user_id, classification=PAPER, has_rules=True, insufficient=False)
    return client.grant_reward(request)


def wait_for_decision(client: CharacterClient, task_id: str | None = None, user_id: str | None = None) -> Reward:
    """Returns the decision, by default for a new task and a new user.

    Like reward-worker, it retries until it gets one, because the database may be slow on a busy machine.
    """
    task_id = task_id or new_id()
    user_id = user_id or f"user-{new_id()}"

    def answer() -> Reward | None:
        with suppress(CharacterUnavailable):
            return request_reward(client, task_id, user_id)
        return None

    return wait_for("a decision", answer)


def run_catalogue_cli(application: Application, *words: str) -> list[Json]:
    """Runs the catalogue CLI in the first container, and returns the rows that it prints."""
    rows: list[Json] = json.loads(
        application.exec(CHARACTER, "python", "-m", "app.character.catalogue", *words, "--json").stdout
    )
    return rows


def wait_for_version(application: Application, version: int, *names: str) -> None:
    def known() -> set[float]:
        return {application.metric(name, "character_catalogue_version") for name in names}

    wait_for(f"{' and '.join(names)} to know version {version}", lambda: known() == {version}, every_seconds=0.05)


def test_concurrent_scans_grant_character_once(clients: list[CharacterClient]) -> None:
    user = f"user-{new_id()}"
    with ThreadPoolExecutor(20) as threads:
        rewards = list(threads.map(lambda number: wait_for_decision(clients[number % 2], user_id=user), range(20)))
    assert Counter(reward.status for reward in rewards) == {RewardStatus.GRANTED: 1, RewardStatus.OWNED: 19}


def test_concurrent_calls_for_one_task_get_same_decision(
    clients: list[CharacterClient], application: Application
) -> None:
    user = f"user-{new_id()}"
    tasks = [new_id() for _ in range(10)]
    with ThreadPoolExecutor(20) as threads:
        answers = list(
            threads.map(lambda number: wait_for_decision(clients[number % 2], tasks[number // 2], user), range(20))
        )
    assert answers[::2] == answers[1::2]
    assert application.query(f"SELECT count(*) FROM reward_decisions WHERE user_id = '{user}'") == [(10,)]


def test_legacy_owner_is_not_granted_again(client: CharacterClient, application: Application) -> None:
    user = f"user-{new_id()}"
    application.query(
        "INSERT INTO character_ownerships (id, user_id, character_code, source, granted_at) "
        f"VALUES (gen_random_uuid(), '{user}', 'char-paper', 'sign-up', now())",
    )
    assert wait_for_decision(client, user_id=user).status is RewardStatus.OWNED


def test_grant_lost_in_failover_is_granted_again(client: CharacterClient, application: Application) -> None:
    """Debezium can read a commit before a standby has received it."""
    task = new_id()
    user = f"user-{new_id()}"
    application.query(
        "INSERT INTO character_ownerships (id, user_id, character_code, source, task_id, granted_at) "
        f"VALUES (gen_random_uuid(), '{user}', 'char-paper', 'scan', '{task}', now())",
    )
    assert wait_for_decision(client, user_id=user).status is RewardStatus.OWNED
    assert wait_for_decision(client, task, user).status is RewardStatus.GRANTED


def test_repeated_task_keeps_decision_after_catalogue_change(
    client: CharacterClient, application: Application, paper: str
) -> None:
    task = new_id()
    user = f"user-{new_id()}"
    first = wait_for_decision(client, task, user)
    [changed] = run_catalogue_cli(application, "change", paper, "--dialog", "바뀐 대사")
    wait_for_version(application, changed["version"], CHARACTER)
    assert wait_for_decision(client, task, user) == first
    other = wait_for_decision(client).character
    assert other is not None
    assert other.dialog == "바뀐 대사"


@pytest.mark.long
def test_catalogue_change_reaches_all_containers_immediately(
    clients: list[CharacterClient], application: Application, broker: Broker, paper: str
) -> None:
    """This also holds after the broker has closed their connections.

    The second container's once-a-minute reload from the database is blocked, so it relies on the message alone.
    """

    def queues() -> set[str]:
        names = {queue["name"] for queue in broker.list_in_vhost("queues")}
        return {name for name in names if name.startswith(topology.CHARACTER_CACHE.name)}

    before = queues()
    application.cut_off(CHARACTER)
    wait_for("both to listen anew", lambda: len(queues() - before) == len(BOTH))
    wait_for("both to be in step", lambda: all(is_synced(application, name) for name in BOTH))
    with application.unreachable(POSTGRES_PORT, BOTH[1]):
        [changed] = run_catalogue_cli(application, "change", paper, "--dialog", "새 대사")
        wait_for_version(application, changed["version"], *BOTH)


def is_synced(application: Application, name: str) -> bool:
    return application.metric(name, "character_catalogue_synced") == 1


@pytest.mark.long
def test_catalogue_syncs_after_network_partition(
    clients: list[CharacterClient], application: Application, paper: str
) -> None:
    """Packets are dropped, so at first both the container and the broker consider the connection alive."""
    near, far = BOTH
    with application.unreachable(BROKER_PORT, far, silently=True):
        [changed] = run_catalogue_cli(application, "change", paper, "--dialog", "끊긴 동안의 대사")
        wait_for_version(application, changed["version"], near)
        wait_for("the cut to be noticed", lambda: not is_synced(application, far))
        assert application.metric(far, "character_catalogue_version") < changed["version"]
        assert application.is_ready(far), "the network partition made the service unready"
        assert wait_for_decision(clients[1]).status is RewardStatus.GRANTED
    wait_for_version(application, changed["version"], far)


@pytest.mark.long
def test_rejected_catalogue_change_reports_reason(application: Application) -> None:
    rows = "SELECT * FROM characters ORDER BY code"
    before = application.query(rows)
    words = ("python", "-m", "app.character.catalogue", "change", "char-nobody", "--name", "x")
    result = application.exec(CHARACTER, *words, check=False)
    assert result.returncode == 1
    assert "there is no character char-nobody" in result.stderr
    assert application.query(rows) == before


@pytest.mark.long
def test_database_outage_fails_without_recording_decision(client: CharacterClient, application: Application) -> None:
    task = new_id()
    user = f"user-{new_id()}"
    assert wait_for_decision(client, user_id=user).status is RewardStatus.GRANTED
    with application.unreachable(POSTGRES_PORT, CHARACTER):
        with pytest.raises(CharacterUnavailable, match="the database does not accept writes"):
            request_reward(client, task, user)
        wait_for("the health service to say so", lambda: not client.is_serving())
        assert application.is_ready(CHARACTER), "the database outage made the service unready"
    wait_for("decisions again", client.is_serving)
    assert wait_for_decision(client, task, user).status is RewardStatus.OWNED


@contextmanager
def read_only(application: Application) -> Iterator[None]:
    """Makes new transactions read-only during the block."""
    try:
        application.query("ALTER SYSTEM SET default_transaction_read_only = on")
        application.query("SELECT pg_reload_conf()")
        yield
    finally:
        application.query("ALTER SYSTEM RESET default_transaction_read_only")
        application.query("SELECT pg_reload_conf()")


@pytest.mark.long
def test_read_only_database_returns_existing_decisions(client: CharacterClient, application: Application) -> None:
    task = new_id()
    user = f"user-{new_id()}"
    kept = wait_for_decision(client, task, user)
    with read_only(application):
        wait_for("the health service to say so", lambda: not client.is_serving())
        assert wait_for_decision(client, task, user) == kept
        with pytest.raises(CharacterUnavailable, match="the database does not accept writes"):
            request_reward(client, new_id(), user)
    wait_for("decisions again", client.is_serving)


@pytest.mark.long
def test_read_only_database_triggers_reconnect(client: CharacterClient, application: Application) -> None:
    """After a failover, the new primary has the same address."""
    address = application.exec(
        CHARACTER, "python", "-c", "import socket; print(socket.gethostbyname(socket.gethostname()))"
    ).stdout.strip()

    def used() -> set[int]:
        """Returns the recently used connections. The service checks once a second that the database is writable."""
        recent = "state_change > now() - interval '3 seconds'"
        rows = application.query(f"SELECT pid FROM pg_stat_activity WHERE client_addr = '{address}' AND {recent}")
        return {pid for (pid,) in rows}

    wait_for_decision(client)
    before = used()
    assert before
    with read_only(application):
        wait_for("new connections", lambda: not before & used())
    wait_for("decisions again", client.is_serving)


@pytest.mark.long
def test_frozen_database_call_ends_at_deadline(client: CharacterClient, application: Application) -> None:
    task = new_id()
    user = f"user-{new_id()}"

    def asked_in_vain(_: int) -> float:
        start = time.monotonic()
        with pytest.raises(CharacterUnavailable):
            request_reward(hasty, task, user)
        return time.monotonic() - start

    with closing(client_of(application, CHARACTER, DEADLINE_SECONDS)) as hasty, ThreadPoolExecutor(20) as threads:
        with frozen(application.processes("postgres", "postgres")):
            assert max(threads.map(asked_in_vain, range(20))) < DEADLINE_SECONDS + MARGIN_SECONDS
            wait_for("the health service to say so", lambda: not client.is_serving())
        wait_for("decisions again", client.is_serving)
    assert wait_for_decision(client, task, user) == wait_for_decision(client, task, user)


MIGRATE = """
import os
from multiprocessing import get_context

from sqlalchemy import inspect

from app.character import migrate
from app.db.database import create_database
from app.db.tables import metadata
from app.settings import PostgresSettings

migrations = [get_context("fork").Process(target=migrate.main) for _ in range(3)]
for migration in migrations:
    migration.start()
for migration in migrations:
    migration.join()
for name in ("character", os.environ["POSTGRES_DATABASE"]):
    with create_database(PostgresSettings(postgres_database=name), connections=1).connect() as connection:
        made = inspect(connection)
        for table in metadata.sorted_tables:
            known = {(column.name, column.type.compile(connection.dialect)) for column in table.columns}
            found = made.get_columns(table.name)
            print(sorted(known ^ {(column["name"], column["type"].compile(connection.dialect)) for column in found}))
print([migration.exitcode for migration in migrations])
"""


def test_migrated_schema_matches_table_definitions(application: Application) -> None:
    """This also holds for a new database on which three migrations start at once."""
    new = f"new_{uuid.uuid4().hex[:12]}"
    application.query(f"CREATE DATABASE {new}")
    try:
        output = application.exec(CHARACTER, "env", f"POSTGRES_DATABASE={new}", "python", "-c", MIGRATE).stdout
    finally:
        application.query(f"DROP DATABASE {new} WITH (FORCE)")
    assert output.splitlines() == ["[]"] * 2 * len(metadata.tables) + ["[0, 0, 0]"], (
        "a migration is missing or has failed"
    )


def test_migration_tolerates_newer_schema(application: Application) -> None:
    """This happens after a rollback. The migration must succeed, because the service waits for it."""
    [(known,)] = application.query("SELECT version_num FROM alembic_version")
    application.query("UPDATE alembic_version SET version_num = 'later'")
    try:
        application.exec(CHARACTER, "python", "-m", "app.character.migrate")
        assert application.query("SELECT version_num FROM alembic_version") == [("later",)]
    finally:
        application.query(f"UPDATE alembic_version SET version_num = '{known}'")
