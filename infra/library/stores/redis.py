"""A single Redis pod that persists its data in an append-only file."""

import math
from dataclasses import dataclass
from pathlib import Path

import pulumi
from pulumi_kubernetes.core import v1 as core

from ..engine.inputs import derive
from ..kubernetes.credentials import plain_env, secret_env
from ..kubernetes.dns import service_host
from ..kubernetes.probes import by_script
from ..kubernetes.resources import Resources, amount, requirements
from ..kubernetes.security import container_context
from .store import DATA_DIR, PASSWORD_KEY, Server, StoreArgs, exporter, serve

PORT = 6379
COMPONENT = "redis"
CONFIG_DIR = "/etc/redis"
SECRET_DIR = "/run/secrets/redis"
INCLUDE_KEY = "auth.conf"
START = Path(__file__).with_name("redis-start.sh")
_SHARED_SCRIPTS = ("redis-aof.sh", "redis-aof-end.awk", "redis-rewrite.sh")
DAMAGE_FILE = "/dev/shm/redis-damage"
"""This file has the reason while a server waits because it cannot load its data."""
VOLUME_FACTOR = 4
"""The volume's size, as a multiple of the data's. The append-only files grow to twice the data, a rewrite adds a third
copy, and the fourth is for a replica's dump or the writes during the rewrite.
"""
_REWRITE_BYTES = 256 * 2**20
"""Redis checks and loads a file of this size within seconds at startup, even if it contains only small writes."""


@dataclass(frozen=True, kw_only=True)
class RedisSettings(Resources):
    password: pulumi.Output[str]
    storage: pulumi.Input[str]
    """The size of its volume: at least four times ``max_memory``."""
    max_memory: pulumi.Input[str]
    """The maximum size of the data: at most three quarters of ``memory_limit``."""


@dataclass(frozen=True, kw_only=True)
class RedisArgs(StoreArgs):
    """The arguments of ``Redis``. Clients connect to an ``external_host`` only over TLS."""

    settings: RedisSettings
    rewrite_seconds: int = 0
    """How often each server removes deleted data from its files. With 0, it does so only when they have grown."""


class Redis(pulumi.ComponentResource):
    """One Redis server with an append-only file, a password and a metrics exporter.

    It is ready when Redis responds, and it avoids the brokers' nodes. With ``external_host``, the component creates
    nothing and only provides that hostname.
    """

    host: pulumi.Input[str]
    tls: bool
    """Whether clients must use TLS, which is the case for an external server."""
    sentinels: tuple[pulumi.Input[str], ...] = ()
    """The Sentinels as ``host:port``. If there are any, clients ask them for the primary instead of using ``host``."""
    primary_name: str = ""
    """The Sentinels' name for the group."""

    def __init__(self, name: str, args: RedisArgs, opts: pulumi.ResourceOptions | None = None) -> None:
        super().__init__("eco2:redis:Redis", name, None, opts)
        self.tls = args.external_host is not None
        if args.external_host is None:
            self.declare_servers(name, args)
        self.host = args.external_host or service_host(name, args.namespace)
        self.register_outputs({"host": self.host})

    def declare_servers(self, name: str, args: RedisArgs) -> None:
        serve(name, args, server(args, name), self)


def server(args: RedisArgs, name: str = COMPONENT) -> Server:
    password = args.settings.password
    return Server(
        component=COMPONENT,
        port=PORT,
        files={
            "redis.conf": redis_config(args.settings),
            "start.sh": START.read_text(),
            **read_shared_scripts(),
        },
        password=password,
        # Clients read the first key. The server includes the second as a file, which keeps it out of its arguments.
        secrets={PASSWORD_KEY: password, INCLUDE_KEY: password.apply(lambda value: f"requirepass {value}\n")},
        storage=args.settings.storage,
        grace_seconds=30,
        containers=[container(args), metrics(args, name)],
    )


def read_shared_scripts() -> dict[str, str]:
    """Returns the scripts that both a single and a replicated server use, keyed by file name."""
    return {name: START.with_name(name).read_text() for name in _SHARED_SCRIPTS}


def format_min_storage(max_memory: float) -> str:
    """Returns the smallest volume size for so many bytes of data."""
    return f"{math.ceil(VOLUME_FACTOR * max_memory / 2**20)}Mi"


def redis_config(redis: RedisSettings) -> pulumi.Input[str]:
    include = {"include": f"{SECRET_DIR}/{INCLUDE_KEY}"}
    return derive(lambda memory: format_redis_config(build_redis_directives(memory) | include), redis.max_memory)


def half_of(memory: pulumi.Input[str]) -> pulumi.Input[str]:
    return derive(lambda size: str(int(amount(size) / 2)), memory)


def build_redis_directives(memory: str) -> dict[str, object]:
    max_memory = int(amount(memory))
    return {
        "dir": DATA_DIR,
        "appendonly": "yes",
        # Redis answers only after its fsync, so a crash undoes nothing that a client has seen. Concurrent writes share
        # one fsync.
        "appendfsync": "always",
        # The append-only file has all data, so snapshots would only add forks.
        "save": '""',
        # A rewrite copies each page that changes meanwhile, so a shorter one needs less memory.
        "rdbcompression": "no",
        # A deleted entry of a stream survives rewrites for as long as its node has another entry.
        "stream-node-max-entries": 1,
        # With Redis' default of 64 MB, a load of 2 MB/s would trigger a rewrite every 30 s, which delays clients.
        "auto-aof-rewrite-min-size": min(max_memory, _REWRITE_BYTES),
        "maxmemory": max_memory,
        # A full Redis refuses writes. Evicting would drop what clients believe to be stored.
        "maxmemory-policy": "noeviction",
        "tcp-keepalive": 60,
    }


def format_redis_config(directives: dict[str, object]) -> str:
    return "".join(f"{key} {value}\n" for key, value in directives.items())


def build_script_variables(args: RedisArgs) -> dict[str, str]:
    rewrites = {"REWRITE_SECONDS": str(args.rewrite_seconds)} if args.rewrite_seconds else {}
    return {"PASSWORD_FILE": f"{SECRET_DIR}/{PASSWORD_KEY}", **rewrites}


def container(args: RedisArgs) -> core.ContainerArgs:
    return core.ContainerArgs(
        name="redis",
        image=args.images.redis,
        image_pull_policy=args.images.pull_policy,
        command=["sh", f"{CONFIG_DIR}/start.sh", f"{CONFIG_DIR}/redis.conf"],
        env=plain_env(build_script_variables(args)),
        ports=[core.ContainerPortArgs(name="redis", container_port=PORT)],
        resources=requirements(args.settings),
        security_context=container_context(),
        startup_probe=by_script(ANSWERS_OR_WAITS, every=2, failures=150),
        # No other pod can take over, and a restart reloads all data. Both probes therefore wait for five minutes.
        readiness_probe=by_script(ANSWERS, every=10, failures=30),
        liveness_probe=by_script(ANSWERS_OR_WAITS, every=20, failures=15),
        volume_mounts=[
            core.VolumeMountArgs(name="data", mount_path=DATA_DIR),
            core.VolumeMountArgs(name="config", mount_path=CONFIG_DIR, read_only=True),
            core.VolumeMountArgs(name="credentials", mount_path=SECRET_DIR, read_only=True),
        ],
    )


def metrics(args: RedisArgs, name: str = COMPONENT, port: int = PORT) -> core.ContainerArgs:
    settings = {
        "REDIS_ADDR": f"redis://localhost:{port}",
        # /scrape sends the password to any address that its caller names. Exporters before 1.83 ignore this variable,
        # but would not start with the flag.
        "REDIS_EXPORTER_DISABLE_SCRAPE_ENDPOINT": "true",
    }
    env = [*plain_env(settings), secret_env("REDIS_PASSWORD", name, PASSWORD_KEY)]
    return exporter(args.images.redis_exporter, args.images.pull_policy, env)


ANSWERS = f"read -r REDISCLI_AUTH <{SECRET_DIR}/{PASSWORD_KEY}; export REDISCLI_AUTH; exec redis-cli -e -p {PORT} ping"
"""Fails until Redis has loaded its data. The password is read from a file, to keep it out of ps.

The script starts no child process, which would outlive a probe that times out and keep its connection.
"""
ANSWERS_OR_WAITS = f"[ ! -e {DAMAGE_FILE} ] || exit 0; {ANSWERS}"
"""A container with damaged files must keep running, so that a person can repair them in it."""
