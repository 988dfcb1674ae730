"""After any failure or restart, an empty or stale Redis server never replaces one that has the data."""

from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest

from infra.library.stores.replicated import files
from tests.common.clients import ROOT, wait_for
from tests.containers.support.application import WELL_SECONDS, Application
from tests.containers.support.replicated import SENTINELS, SERVERS, SentinelGroup, compose_service, other_servers

pytestmark = pytest.mark.rabbitmq

FIRST, SECOND, THIRD = SERVERS
ALL = (*SERVERS, *SENTINELS)


@dataclass(frozen=True)
class RedisPods(SentinelGroup):
    """Containers that only sleep, so that their /data outlives the programs that a test starts and kills in them."""

    def _sh(self, service: str, script: str) -> str:
        return self.application.exec(service, "sh", "-c", script).stdout

    def _spawn(self, service: str, command: str) -> None:
        self._sh(service, f"setsid {command} >/data/log 2>&1 </dev/null & echo $! >/data/pid")

    def start(self, *services: str) -> None:
        for service in services:
            self._spawn(service, f"sh /etc/redis/{service.partition('-')[0]}.sh start")

    def start_single(self) -> None:
        self._spawn(FIRST, "sh /etc/redis/single.sh /etc/redis/single.conf")

    def kill(self, *services: str) -> None:
        for service in services:
            self._sh(service, "[ ! -e /data/pid ] || kill -s KILL -- -$(cat /data/pid) || true; rm -f /data/pid")

    def lose_volumes(self, *services: str) -> None:
        for service in services:
            self._sh(service, "rm -rf /data/*")

    def damage(self, *services: str) -> None:
        """Puts garbage before a command in the last file."""
        for service in services:
            self._sh(service, r"printf 'damage*1\r\n$4\r\nPING\r\n' >>$(ls /data/replicated/*.incr.aof | tail -n 1)")

    def run(self, service: str, verb: str) -> bool:
        return self.application.exec(service, "sh", "/etc/redis/server.sh", verb, check=False).returncode == 0

    def expire_password(self, service: str, password: str) -> None:
        """Runs the last step of a password rotation without its delay."""
        script = f"""
            . /etc/redis/common.sh
            recall
            OLD_PASSWORD_SECONDS=0
            old_password={password}
            expire_old_password 127.0.0.1:{(SERVERS | SENTINELS)[service]}
        """
        self.application.exec(service, "timeout", str(WELL_SECONDS), "sh", "-c", script)

    def read_log(self, service: str) -> str:
        return self._sh(service, "cat /data/log")

    def wait_for_log(self, service: str, text: str) -> None:
        wait_for(f"{service} to say {text!r}", lambda: text in self.read_log(service), WELL_SECONDS)

    def has_given_up(self, sentinel: str) -> bool:
        return "-failover-abort-no-good-slave" in self.read_log(sentinel)

    def write(self, server: str, value: str) -> None:
        wait_for("a write", lambda: self.redis_cli(server, "set", "key", value) == "OK", WELL_SECONDS)

    def wait_until_all_have(self, value: str) -> None:
        wait_for(
            "the data", lambda: {self.redis_cli(server, "get", "key") for server in SERVERS} == {value}, WELL_SECONDS
        )
        assert [self.redis_cli(server, "role").split()[0] for server in SERVERS].count("master") == 1

    def form_group(self) -> None:
        self.start(*ALL)
        self.wait_until_healthy()
        self.write(FIRST, "old")
        self.wait_until_all_have("old")


@pytest.fixture(scope="module")
def folder(tmp_path_factory: pytest.TempPathFactory) -> Path:
    folder = tmp_path_factory.mktemp("redis")
    folder.chmod(0o755)
    return folder


@pytest.fixture(scope="module")
def containers(application: Application, folder: Path) -> Iterator[RedisPods]:
    password = application.redis().get_connection_kwargs()["password"]
    single = {
        "single.sh": (ROOT / "infra/library/stores/redis-start.sh").read_text(),
        "single.conf": f"port {SERVERS[FIRST]}\ndir /data\nappendonly yes\nrequirepass {password}\n",
    }
    for name, text in (files("64Mi") | single | {"password": password}).items():
        (folder / name).write_text(text)
        (folder / name).chmod(0o644)
    image = application.image("redis")
    asleep = {"entrypoint": ["sleep", "3600"]}
    with application.extra_services({name: compose_service(name, image, folder) | asleep for name in ALL}):
        yield RedisPods(application)


@pytest.fixture
def pods(containers: RedisPods) -> RedisPods:
    containers.kill(*ALL)
    containers.lose_volumes(*ALL)
    return containers


@pytest.mark.long
def test_replicas_wait_for_last_primary_after_full_restart(pods: RedisPods) -> None:
    pods.form_group()
    pods.kill(FIRST)
    primary = pods.successor_of(FIRST)
    pods.write(primary, "new")
    wait_for("the file", lambda: "aof_buffer_length:0" in pods.redis_cli(primary, "info", "persistence"))
    pods.kill(*ALL)

    pods.start(*SENTINELS, *other_servers(primary))
    wait_for("a failover to be given up", lambda: any(map(pods.has_given_up, SENTINELS)), WELL_SECONDS)
    assert pods.primary() == primary
    assert pods.run(FIRST, "ready"), "the replica is not ready, so the StatefulSet would never create the primary"
    assert not pods.run(THIRD, "ready")
    pods.start(primary)
    pods.wait_until_all_have("new")


@pytest.mark.long
def test_empty_primary_waits_for_manual_promotion(pods: RedisPods) -> None:
    pods.form_group()
    pods.kill(*ALL)
    pods.lose_volumes(FIRST)

    pods.start(*ALL)
    pods.wait_for_log(FIRST, "its volume is not the primary's")
    assert pods.run(FIRST, "alive")
    wait_for("the choice to be taken", lambda: pods.run(THIRD, "take-over"))
    pods.wait_until_all_have("old")
    assert pods.primary() == THIRD


@pytest.mark.long
def test_new_and_empty_group_does_not_erase_the_last_volume(pods: RedisPods) -> None:
    pods.form_group()
    pods.kill(*ALL)
    pods.lose_volumes(FIRST, THIRD, *SENTINELS)

    pods.start(FIRST, *SENTINELS)
    wait_for("the empty primary", lambda: pods.redis_cli(FIRST, "ping") == "PONG", WELL_SECONDS)
    pods.start(SECOND)
    pods.wait_for_log(SECOND, "so as not to erase them")
    assert pods.redis_cli(FIRST, "set", "key", "new").startswith("NOREPLICAS")


def test_damaged_servers_never_lead_and_copy_the_data_again(pods: RedisPods) -> None:
    pods.form_group()
    pods.kill(*ALL)
    pods.damage(FIRST, SECOND)

    pods.start(*ALL)
    pods.wait_for_log(FIRST, "but it cannot load its files")
    pods.wait_for_log(SECOND, "Waiting for the primary, to copy its data")
    assert not pods.run(FIRST, "take-over")
    assert pods.run(FIRST, "alive")
    wait_for("the choice to be taken", lambda: pods.run(THIRD, "take-over"))
    pods.wait_until_all_have("old")
    assert pods.primary() == THIRD


@pytest.mark.long
@pytest.mark.parametrize("server", [FIRST, SECOND], ids=["primary", "replica"])
def test_one_damaged_server_recovers_without_help(pods: RedisPods, server: str) -> None:
    pods.form_group()
    pods.kill(server)
    pods.damage(server)
    pods.start(server)
    pods.wait_for_log(server, "Copying the data from the primary")
    pods.wait_until_all_have("old")
    assert pods.primary() != server
    pods.wait_until_healthy()


@pytest.mark.long
def test_cut_primary_leads_only_after_a_take_over(pods: RedisPods) -> None:
    pods.form_group()
    pods.kill(*ALL)
    pods.damage(*SERVERS)

    pods.start(*ALL)
    pods.wait_for_log(FIRST, "sh /etc/redis/server.sh cut")
    assert pods.run(FIRST, "cut")
    pods.wait_for_log(FIRST, "its volume is not the primary's")
    assert pods.run(FIRST, "take-over")
    pods.wait_until_all_have("old")


@pytest.fixture
def patient_group(pods: RedisPods) -> RedisPods:
    """A group whose Sentinels start no failover by themselves."""
    pods.form_group()
    pods.configure_sentinels("down-after-milliseconds", 600_000)
    return pods


def assert_hands_over(pods: RedisPods) -> None:
    assert pods.run(FIRST, "stop"), pods.read_log(FIRST)
    pods.write(pods.successor_of(FIRST), "new")
    pods.wait_until_all_have("new")


@pytest.mark.long
def test_handover_asks_again_after_a_refusal(patient_group: RedisPods) -> None:
    patient_group.deny_briefly(SENTINELS, "sentinel|failover")
    assert_hands_over(patient_group)
    assert "answered: NOPERM" in patient_group.read_log(FIRST)
    assert sum(patient_group.read_log(sentinel).count("+promoted-slave") for sentinel in SENTINELS) == 1


@pytest.mark.long
def test_handover_asks_again_after_an_abort(patient_group: RedisPods) -> None:
    patient_group.configure_sentinels("failover-timeout", 4000)
    patient_group.deny_briefly(other_servers(FIRST), "slaveof", "replicaof")
    assert_hands_over(patient_group)
    assert any("-failover-abort" in patient_group.read_log(sentinel) for sentinel in SENTINELS)
    assert patient_group.read_log(FIRST).count("answered: OK") >= 2


@pytest.mark.long
def test_handover_repeats_a_command_that_the_server_refuses(patient_group: RedisPods) -> None:
    patient_group.deny_briefly([FIRST], "replicaof")
    assert_hands_over(patient_group)
    assert "The server answered 'replicaof" in patient_group.read_log(FIRST)


@pytest.mark.long
def test_standalone_redis_starts_only_on_last_primary_volume(pods: RedisPods) -> None:
    pods.form_group()
    assert pods.run(FIRST, "stop")
    pods.kill(FIRST)
    pods.write(pods.successor_of(FIRST), "new")
    pods.start_single()
    pods.wait_for_log(FIRST, "Can't open or create append-only dir appendonlydir: Not a directory")

    pods.start(FIRST)
    pods.wait_until_all_have("new")
    for server in (THIRD, SECOND, FIRST):
        assert pods.run(server, "stop")
        pods.kill(server)
    pods.start_single()
    wait_for("the single Redis", lambda: pods.redis_cli(FIRST, "get", "key") == "new")


@pytest.mark.long
def test_password_rotation_works_with_rolling_restart(pods: RedisPods, folder: Path) -> None:
    """``redis_cli`` keeps using the old password, as clients do."""
    pods.form_group()
    old = (folder / "password").read_text()
    (folder / "password").write_text("another-password-of-redis")
    try:
        for sentinel in reversed(SENTINELS):
            pods.kill(sentinel)
            pods.start(sentinel)
            wait_for(sentinel, lambda sentinel=sentinel: pods.redis_cli(sentinel, "ping") == "PONG", WELL_SECONDS)
        for server in reversed(SERVERS):
            assert pods.run(server, "stop")
            pods.kill(server)
            pods.start(server)
            pods.wait_until_all_have("old")
        assert pods.redis_cli(FIRST, "config", "get", "masterauth").split()[1] == "another-password-of-redis"
        assert pods.primary() != FIRST
    finally:
        (folder / "password").write_text(old)


@pytest.mark.parametrize("service", [FIRST, "sentinel-0"])
@pytest.mark.long
def test_old_password_expires_although_the_first_request_times_out(pods: RedisPods, service: str) -> None:
    pods.form_group()
    assert pods.redis_cli(service, "acl", "setuser", "default", ">former") == "OK"
    assert pods.redis_cli(service, "auth", "former") == "OK"
    assert pods.redis_cli(service, "client", "pause", "8000", "all") == "OK"
    pods.expire_password(service, "former")
    assert pods.redis_cli(service, "auth", "former").startswith("WRONGPASS")
    # A request can take effect although its answer is lost, so the loop must also end if the password is gone.
    pods.expire_password(service, "former")
