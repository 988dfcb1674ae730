"""A single Redis repairs only the end of its files by itself, and starts on a full volume."""

import subprocess
from collections.abc import Iterator
from dataclasses import dataclass

import pytest

from eco2._base.errors import CliError
from eco2._cli.containers.application import launch_containers
from eco2._cli.doctor.redis_rewrites import READ_PERSISTENCE
from infra.library.stores import redis, replicated
from tests.common.clients import wait_for
from tests.containers.support.application import WELL_SECONDS, Application

pytestmark = pytest.mark.rabbitmq

SERVICE = "damaged-redis"
KEYS = 1000
AS_POD_USER = ("setpriv", "--reuid=10001", "--regid=10001", "--clear-groups")
WAITS = "Redis cannot load its files, and waits."
TRIES_AGAIN = "Redis cannot use its volume, and tries again."

FUNCTIONS = rf"""
    export REDISCLI_AUTH=example
    files=/data/appendonlydir
    last() {{ ls $files/*.incr.aof | tail -n 1; }}
    append() {{ printf "$1" >>"$(last)"; }}
    zeros() {{ head -c "$1" /dev/zero >>"$(last)"; }}
    # overwrite FILE TEXT SKIP NEW: writes NEW at SKIP bytes after the start of the first TEXT.
    overwrite() {{
        offset=$(grep -abo -m 1 -F "$2" "$1" | head -n 1 | cut -d : -f 1)
        printf "$4" | dd of="$1" bs=1 seek=$((offset + $3)) conv=notrunc status=none
    }}
    fill() {{ cat /dev/zero >"$1" || true; }}
    start() {{
        : >/tmp/log
        setsid sh /etc/redis/start.sh /etc/redis/redis.conf >>/tmp/log 2>&1 </dev/null &
        echo $! >/tmp/pid
        until [ "$(redis-cli ping)" = PONG ] || grep -qF -e '{WAITS}' -e '{TRIES_AGAIN}' /tmp/log || ! kill -0 $!; do
            sleep 0.05
        done
    }}
    crash() {{
        [ ! -e /tmp/pid ] || kill -s KILL -- -"$(cat /tmp/pid)" || true
        while redis-cli ping >/dev/null; do sleep 0.02; done
    }}
    rewrite() {{ sh /etc/redis/redis-rewrite.sh; }}
    begin_slow_rewrite() {{
        redis-cli config set rdb-key-save-delay 1000000
        redis-cli bgrewriteaof
        redis-cli set during 1
    }}
"""
WRITE_KEYS = rf"""
    crash
    rm -rf /data/*
    start
    {{ echo set erased private; seq -f 'set key%g 012345678901234567890123456789' {KEYS}; echo del erased; }} |
        redis-cli >/dev/null
"""
MULTI = r"*1\r\n$5\r\nMULTI\r\n*2\r\n$3\r\ndel\r\n$4\r\nkey1\r\n"
TRANSACTION = r"printf 'multi\nset first 1\nset second 2\nexec\n' | redis-cli"
SET_COMMANDS = r"printf '*2\r\n$3\r\ndel\r\n$4\r\nkey1\r\n and more' | redis-cli -x set commands"


@dataclass(frozen=True)
class Server:
    """A container that only sleeps, with a small volume and a pod's restrictions."""

    application: Application

    def run(self, script: str, *, check: bool = True) -> subprocess.CompletedProcess[str]:
        command = (*AS_POD_USER, "timeout", str(WELL_SECONDS), "sh", "-ec", FUNCTIONS + script)
        return self.application.exec(SERVICE, *command, check=check)

    def read(self, script: str) -> str:
        return self.run(script).stdout.strip()

    def restart_after(self, *, writes: str = ":", damage: str = ":") -> str:
        """Writes the keys and ``writes``, crashes, damages the files and starts again. Returns the last start's log."""
        checksums = "cksum $files/* >/tmp/checksums"
        return self.read(f"{{ {WRITE_KEYS}\n{writes}; crash; {damage}; {checksums}; start; }} >/dev/null; cat /tmp/log")

    def wait_for_keys(self) -> int:
        return int(self.read('until [ "$(redis-cli ping)" = PONG ]; do sleep 0.02; done; redis-cli dbsize'))


@pytest.fixture(scope="module")
def server(application: Application, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Server]:
    folder = tmp_path_factory.mktemp("redis")
    folder.chmod(0o755)
    config = redis.format_redis_config(redis.build_redis_directives("64Mi") | {"requirepass": "example"})
    own = {"start.sh": redis.START.read_text(), "redis.conf": config, "password": "example"}
    for name, text in (replicated.files("64Mi") | own).items():
        (folder / name).write_text(text)
    service = {
        "image": application.image("redis"),
        # Only root can make the new file system writable.
        "user": "0:0",
        "read_only": True,
        "network_mode": "none",
        "entrypoint": ["sh", "-c", "chmod 777 /data && exec sleep 3600"],
        "environment": {"PASSWORD_FILE": "/etc/redis/password"},
        "tmpfs": ["/data:size=16m", "/tmp"],
        "volumes": [f"{folder}:/etc/redis:ro,z"],
    }
    with application.extra_services({SERVICE: service}):
        yield Server(application)


DAMAGED_ENDS = {
    "half a command": (":", r"append '*3\r\n$3\r\nset\r\n$5\r\nab'", KEYS),
    "cut after a length": (":", r"append '*3\r\n$3\r\nset\r\n$5\r\n'", KEYS),
    "zeros in place of a value": (":", r"append '*3\r\n$3\r\nset\r\n$1\r\na\r\n$9\r\n'; zeros 11", KEYS),
    "garbage": (":", r"append '\377*garbage\n\001$\r\n'", KEYS),
    "unfinished transaction": (":", f"append '{MULTI}'", KEYS),
    "cut EXEC": (":", rf"append '{MULTI}*1\r\n$4\r\nEXEC\r'", KEYS),
    "zeros during a rewrite": ("begin_slow_rewrite", "zeros 500", KEYS + 1),
    "zeros after a value like a manifest": ("redis-cli set file 'file x seq 1 type i'", "zeros 99", KEYS + 1),
    "zeros after a value like a command": (SET_COMMANDS, "zeros 99", KEYS + 1),
    "zeros on a full volume": (":", "zeros 9; fill /data/other", KEYS),
}


@pytest.mark.parametrize(("writes", "damage", "keys"), DAMAGED_ENDS.values(), ids=DAMAGED_ENDS)
def test_damaged_end_is_cut(server: Server, writes: str, damage: str, keys: int) -> None:
    log = server.restart_after(writes=writes, damage=damage)
    assert "bytes were cut" in log
    assert server.read("redis-cli dbsize; redis-cli exists erased").split() == [str(keys), "0"], log


ZEROED_BLOCK = 'dd if=/dev/zero of="$(last)" bs=4096 seek=1 count=1 conv=notrunc'
OTHER_DAMAGE = {
    "zeroed block": (":", ZEROED_BLOCK),
    "zeroed block and cut end": (":", f'{ZEROED_BLOCK}; truncate -s -3 "$(last)"'),
    "changed byte in the last command": (":", 'overwrite "$(last)" del -4 x'),
    "changed command name": (":", 'overwrite "$(last)" key500 -8 x'),
    "length that swallows the rest": (
        "redis-cli set long $(printf %010000d 0); redis-cli del key1",
        'overwrite "$(last)" long 7 9',
    ),
    "misspelt EXEC": (f"{TRANSACTION}; redis-cli del key1", 'overwrite "$(last)" EXEC 3 X'),
    "zeros in place of EXEC": (f"{TRANSACTION}; redis-cli del key1", r'overwrite "$(last)" EXEC -8 "\0\0\0"'),
    "cut value like a command": (SET_COMMANDS, 'truncate -s -5 "$(last)"'),
    "end of an earlier file": ("begin_slow_rewrite", "truncate -s -3 $files/*.1.incr.aof"),
    "value in the base file": ("rewrite", "overwrite $files/*.base.rdb 0123456789 0 x"),
    "missing manifest": (":", "rm $files/*.manifest"),
}


@pytest.mark.parametrize(("writes", "damage"), OTHER_DAMAGE.values(), ids=OTHER_DAMAGE)
def test_other_damage_stops_the_start_and_changes_nothing(server: Server, writes: str, damage: str) -> None:
    log = server.restart_after(writes=writes, damage=damage)
    assert WAITS in log
    assert "sh /etc/redis/redis-aof.sh discard" in log
    server.run("cksum $files/* | diff /tmp/checksums -; ! redis-cli ping")


def test_cut_keeps_only_the_writes_before_the_damage(server: Server) -> None:
    log = server.restart_after(writes="begin_slow_rewrite", damage="overwrite $files/*.1.incr.aof key11 -4 x")
    assert "sh /etc/redis/redis-aof.sh cut" in log
    server.run(redis.ANSWERS_OR_WAITS)
    server.run("sh /etc/redis/redis-aof.sh cut")
    assert server.wait_for_keys() == 11


def test_discard_starts_empty_but_never_touches_a_running_server(server: Server) -> None:
    server.restart_after(writes="rewrite", damage="overwrite $files/*.base.rdb 0123456789 0 x")
    assert "a cut cannot remove" in server.run("sh /etc/redis/redis-aof.sh cut", check=False).stderr
    server.run("sh /etc/redis/redis-aof.sh discard")
    assert server.wait_for_keys() == 0
    assert "not waiting" in server.run("sh /etc/redis/redis-aof.sh discard", check=False).stderr


@pytest.mark.parametrize("filler", ["temp-rewriteaof-77.aof", "other"])
def test_redis_starts_on_a_full_volume(server: Server, filler: str) -> None:
    log = server.restart_after(damage=f"fill /data/{filler}")
    assert server.read("redis-cli dbsize") == str(KEYS), log


UNUSABLE_VOLUMES = {
    # After a clean stop, Redis has to write a new manifest.
    "full after a clean stop": ("redis-cli shutdown", "fill /data/other", "rm /data/other"),
    "unreadable": (":", 'chmod 000 "$(last)"', 'chmod 600 "$(last)"'),
}


@pytest.mark.parametrize(("stop", "fault", "repair"), UNUSABLE_VOLUMES.values(), ids=UNUSABLE_VOLUMES)
def test_unusable_volume_is_no_damage(server: Server, stop: str, fault: str, repair: str) -> None:
    log = server.read(f"{{ {WRITE_KEYS}\n{stop}; crash; {fault}; start; }} >/dev/null; cat /tmp/log")
    assert TRIES_AGAIN in log
    assert "not waiting" in server.run("sh /etc/redis/redis-aof.sh discard", check=False).stderr
    server.run(repair)
    assert server.wait_for_keys() == KEYS


def test_redis_starts_after_its_log_has_filled_the_volume_and_reports_the_failing_rewrite(server: Server) -> None:
    overwrite_one_key = "head -c 500000 /dev/zero | redis-cli -r 40 -x set large || true"
    log = server.restart_after(writes=overwrite_one_key)
    assert server.read("redis-cli dbsize") == str(KEYS + 1), log
    assert server.run("rewrite", check=False).returncode
    assert "aof_last_bgrewrite_status:err" in server.read(f"unset REDISCLI_AUTH; {READ_PERSISTENCE}")


def test_replicated_server_stores_its_role_on_a_full_volume(server: Server) -> None:
    script = """
        crash
        echo 'a longer role' >/data/redis.conf
        fill /data/other
        POD_NAME=redis-0
        . /etc/redis/common.sh
        echo 'new role' | store /data/redis.conf
        cat /data/redis.conf
    """
    assert server.read(script) == "new role"


@pytest.mark.long
def test_make_run_shows_the_damage_and_the_choices(application: Application) -> None:
    damage = rf"""
        REDISCLI_AUTH=$REDIS_PASSWORD redis-cli client pause 60000 write
        sleep 1
        printf 'damage{MULTI}' >>"$(ls /data/appendonlydir/*.incr.aof)"
    """
    with application.healthy_afterwards():
        application.exec("redis", "sh", "-ec", damage)
        application.kill("redis")
        wait_for("the refusal", lambda: WAITS in application.logs("redis"))
        with pytest.raises(CliError, match=r"(?s)files are damaged.*sh /etc/eco2/redis-aof\.sh cut.*run` again"):
            launch_containers(application._compose)
        application._compose.read("exec", "-T", "redis", "sh", "/etc/eco2/redis-aof.sh", "cut")
        launch_containers(application._compose)
