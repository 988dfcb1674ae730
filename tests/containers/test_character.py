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
from app.character.rewards import Classification, Reward, RewardRequest, RewardStatus
from app.db.tables import metadata
from app.rules import RECYCLABLE
from tests.common.clients import Broker, Json, wait_for
from tests.common.processes import frozen
from tests.containers.application import CHARACTER, Application

BOTH = (CHARACTER, "character-2")
GRPC_PORT = 50051
BROKER_PORT = 5672
POSTGRES_PORT = 5432
PAPER = Classification(major_category=RECYCLABLE, middle_category="종이")
ANSWER_SECONDS = 20
DEADLINE_SECONDS = 2
"""The same deadline as reward-worker uses."""
ROOM_SECONDS = 10
"""A margin for busy machines."""


@pytest.fixture(scope="module")
def clients(application: Application) -> Iterator[list[CharacterClient]]:
    """Provides one client per container."""
    with application.running(BOTH[1], DRAIN_SECONDS="0.1"):
        found = [client_of(application, name) for name in BOTH]
        yield found
        for client in found:
            client.close()


def client_of(application: Application, name: str, timeout_seconds: float = ANSWER_SECONDS) -> CharacterClient:
    return CharacterClient("127.0.0.1", application.port(name, GRPC_PORT), timeout_seconds=timeout_seconds)


@pytest.fixture
def client(clients: list[CharacterClient]) -> CharacterClient:
    return clients[0]


@pytest.fixture(scope="module")
def paper(application: Application) -> Iterator[str]:
    """Provides the code of the character that paper earns, and undoes changes to it afterwards."""
    [before] = [row for row in catalogue(application, "list") if row["match_label"] == PAPER.middle_category]
    yield before["code"]
    catalogue(application, "change", before["code"], "--dialog", before["dialog"])


def new_id() -> str:
    return str(uuid.uuid4())


def ask(client: CharacterClient, task_id: str, user_id: str) -> Reward:
    """Requests the reward for a clean paper item."""
    request = RewardRequest(task_id=task_id, user_id=user_id, classification=PAPER, has_rules=True, insufficient=False)
    return client.grant_reward(request)


def decided(client: CharacterClient, task_id: str | None = None, user_id: str | None = None) -> Reward:
    """Returns the decision, by default for a new task and a new user.

    Like reward-worker, it retries until it gets one, because the database may be slow on a busy machine.
    """
    task_id, user_id = task_id or new_id(), user_id or f"user-{new_id()}"

    def answer() -> Reward | None:
        with suppress(CharacterUnavailable):
            return ask(client, task_id, user_id)
        return None

    return wait_for("a decision", answer)


def catalogue(application: Application, *words: str) -> list[Json]:
    """Runs the catalogue CLI in the first container, and returns the rows that it prints."""
    rows: list[Json] = json.loads(
        application.exec(CHARACTER, "python", "-m", "app.character.catalogue", *words, "--json").stdout
    )
    return rows


def wait_until_known(application: Application, version: int, *names: str) -> None:
    def known() -> set[float]:
        return {application.metric(name, "character_catalogue_version") for name in names}

    wait_for(f"{' and '.join(names)} to know version {version}", lambda: known() == {version}, every_seconds=0.05)


def test_of_twenty_scans_at_once_one_is_granted(clients: list[CharacterClient]) -> None:
    user = f"user-{new_id()}"
    with ThreadPoolExecutor(20) as threads:
        rewards = list(threads.map(lambda number: decided(clients[number % 2], user_id=user), range(20)))
    assert Counter(reward.status for reward in rewards) == {RewardStatus.GRANTED: 1, RewardStatus.OWNED: 19}


def test_two_who_ask_at_once_about_one_task_hear_the_same(
    clients: list[CharacterClient], application: Application
) -> None:
    user = f"user-{new_id()}"
    tasks = [new_id() for _ in range(10)]
    with ThreadPoolExecutor(20) as threads:
        answers = list(threads.map(lambda number: decided(clients[number % 2], tasks[number // 2], user), range(20)))
    assert answers[::2] == answers[1::2]
    assert application.query(f"SELECT count(*) FROM reward_decisions WHERE user_id = '{user}'") == [(10,)]


def test_who_owned_it_before_there_were_decisions_is_granted_nothing(
    client: CharacterClient, application: Application
) -> None:
    user = f"user-{new_id()}"
    application.query(
        "INSERT INTO character_ownerships (id, user_id, character_code, source, granted_at) "
        f"VALUES (gen_random_uuid(), '{user}', 'char-paper', 'sign-up', now())",
    )
    assert decided(client, user_id=user).status is RewardStatus.OWNED


def test_a_grant_that_was_saved_and_then_lost_with_its_primary_is_granted_again(
    client: CharacterClient, application: Application
) -> None:
    """Debezium can read a commit before a standby has received it."""
    task, user = new_id(), f"user-{new_id()}"
    application.query(
        "INSERT INTO character_ownerships (id, user_id, character_code, source, task_id, granted_at) "
        f"VALUES (gen_random_uuid(), '{user}', 'char-paper', 'scan', '{task}', now())",
    )
    assert decided(client, user_id=user).status is RewardStatus.OWNED
    assert decided(client, task, user).status is RewardStatus.GRANTED


def test_a_repeated_task_gets_its_first_answer_whatever_the_catalogue_says_now(
    client: CharacterClient, application: Application, paper: str
) -> None:
    task, user = new_id(), f"user-{new_id()}"
    first = decided(client, task, user)
    [changed] = catalogue(application, "change", paper, "--dialog", "바뀐 대사")
    wait_until_known(application, changed["version"], CHARACTER)
    assert decided(client, task, user) == first
    other = decided(client).character
    assert other is not None
    assert other.dialog == "바뀐 대사"


def test_a_change_reaches_every_container_at_once(
    clients: list[CharacterClient], application: Application, broker: Broker, paper: str
) -> None:
    """This also holds after the broker has closed their connections.

    The second container's once-a-minute reload from the database is blocked, so it relies on the message alone.
    """

    def queues() -> set[str]:
        names = {queue["name"] for queue in broker.in_vhost("queues")}
        return {name for name in names if name.startswith(topology.CHARACTER_CACHE.name)}

    before = queues()
    application.cut_off(CHARACTER)
    wait_for("both to listen anew", lambda: len(queues() - before) == len(BOTH))
    wait_for("both to be in step", lambda: all(is_synced(application, name) for name in BOTH))
    with application.unreachable(POSTGRES_PORT, BOTH[1]):
        [changed] = catalogue(application, "change", paper, "--dialog", "새 대사")
        wait_until_known(application, changed["version"], *BOTH)


def is_synced(application: Application, name: str) -> bool:
    return application.metric(name, "character_catalogue_synced") == 1


def test_a_change_while_a_container_was_cut_off_is_there_after_the_cut(
    clients: list[CharacterClient], application: Application, paper: str
) -> None:
    """Packets are dropped, so at first both the container and the broker consider the connection alive."""
    near, far = BOTH
    with application.unreachable(BROKER_PORT, far, silently=True):
        [changed] = catalogue(application, "change", paper, "--dialog", "끊긴 동안의 대사")
        wait_until_known(application, changed["version"], near)
        wait_for("the cut to be noticed", lambda: not is_synced(application, far))
        assert application.metric(far, "character_catalogue_version") < changed["version"]
        assert application.is_ready(far), "callers would have one less to ask"
        assert decided(clients[1]).status is RewardStatus.GRANTED
    wait_until_known(application, changed["version"], far)


def test_a_refused_change_says_why_and_changes_nothing(application: Application) -> None:
    rows = "SELECT * FROM characters ORDER BY code"
    before = application.query(rows)
    words = ("python", "-m", "app.character.catalogue", "change", "char-nobody", "--name", "x")
    done = application.exec(CHARACTER, *words, check=False)
    assert done.returncode == 1
    assert "there is no character char-nobody" in done.stderr
    assert application.query(rows) == before


def test_while_the_database_is_away_it_is_said_and_nothing_is_decided(
    client: CharacterClient, application: Application
) -> None:
    task, user = new_id(), f"user-{new_id()}"
    assert decided(client, user_id=user).status is RewardStatus.GRANTED
    with application.unreachable(POSTGRES_PORT, CHARACTER):
        with pytest.raises(CharacterUnavailable, match="the database does not accept writes"):
            ask(client, task, user)
        wait_for("the health service to say so", lambda: not client.is_serving())
        assert application.is_ready(CHARACTER), "callers would find nobody to ask"
    wait_for("decisions again", client.is_serving)
    assert decided(client, task, user).status is RewardStatus.OWNED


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


def test_a_read_only_database_still_tells_what_was_decided(client: CharacterClient, application: Application) -> None:
    task, user = new_id(), f"user-{new_id()}"
    kept = decided(client, task, user)
    with read_only(application):
        wait_for("the health service to say so", lambda: not client.is_serving())
        assert decided(client, task, user) == kept
        with pytest.raises(CharacterUnavailable, match="the database does not accept writes"):
            ask(client, new_id(), user)
    wait_for("decisions again", client.is_serving)


def test_a_database_that_takes_no_changes_is_asked_over_new_connections(
    client: CharacterClient, application: Application
) -> None:
    """After a failover, the new primary has the same address."""
    address = application.exec(
        CHARACTER, "python", "-c", "import socket; print(socket.gethostbyname(socket.gethostname()))"
    ).stdout.strip()

    def used() -> set[int]:
        """Returns the recently used connections. The service checks once a second that the database is writable."""
        recent = "state_change > now() - interval '3 seconds'"
        rows = application.query(f"SELECT pid FROM pg_stat_activity WHERE client_addr = '{address}' AND {recent}")
        return {pid for (pid,) in rows}

    decided(client)
    before = used()
    assert before
    with read_only(application):
        wait_for("new connections", lambda: not before & used())
    wait_for("decisions again", client.is_serving)


def test_a_frozen_database_holds_nobody_up_for_longer_than_the_deadline(
    client: CharacterClient, application: Application
) -> None:
    task, user = new_id(), f"user-{new_id()}"

    def asked_in_vain(_: int) -> float:
        begun = time.monotonic()
        with pytest.raises(CharacterUnavailable):
            ask(hasty, task, user)
        return time.monotonic() - begun

    with closing(client_of(application, CHARACTER, DEADLINE_SECONDS)) as hasty, ThreadPoolExecutor(20) as threads:
        with frozen(application.processes("postgres", "postgres")):
            assert max(threads.map(asked_in_vain, range(20))) < DEADLINE_SECONDS + ROOM_SECONDS
            wait_for("the health service to say so", lambda: not client.is_serving())
        wait_for("decisions again", client.is_serving)
    assert decided(client, task, user) == decided(client, task, user)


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


def test_the_database_is_what_the_tables_say(application: Application) -> None:
    """This also holds for a new database on which three migrations start at once."""
    new = f"new_{uuid.uuid4().hex[:12]}"
    application.query(f"CREATE DATABASE {new}")
    try:
        said = application.exec(CHARACTER, "env", f"POSTGRES_DATABASE={new}", "python", "-c", MIGRATE).stdout
    finally:
        application.query(f"DROP DATABASE {new} WITH (FORCE)")
    assert said.splitlines() == ["[]"] * 2 * len(metadata.tables) + ["[0, 0, 0]"], (
        "a migration is missing, or was disturbed"
    )


def test_a_release_goes_on_with_the_schema_of_a_later_one(application: Application) -> None:
    """This happens after a rollback. The migration must succeed, because the service waits for it."""
    [(known,)] = application.query("SELECT version_num FROM alembic_version")
    application.query("UPDATE alembic_version SET version_num = 'later'")
    try:
        application.exec(CHARACTER, "python", "-m", "app.character.migrate")
        assert application.query("SELECT version_num FROM alembic_version") == [("later",)]
    finally:
        application.query(f"UPDATE alembic_version SET version_num = '{known}'")
