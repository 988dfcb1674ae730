"""Redis: one pod with an append-only file, for what must outlive a restart."""

from dataclasses import dataclass
from pathlib import Path

import pulumi
from pulumi_kubernetes.core import v1 as core

from ..kubernetes.credentials import plain_env, secret_env
from ..kubernetes.probes import by_script
from ..kubernetes.resources import Resources, amount, requirements
from ..kubernetes.security import container_context
from .store import DATA_DIR, PASSWORD_KEY, Server, StoreArgs, exporter, serve

PORT = 6379
COMPONENT = "redis"
CONFIG_DIR = "/etc/redis"
SECRET_DIR = "/run/secrets/redis"
INCLUDE_KEY = "auth.conf"
_START = Path(__file__).with_name("redis-start.sh")
_REWRITE_BYTES = 256 * 2**20
"""Redis reads a file of this size in a second when it starts, even if it is all small changes."""


@dataclass(frozen=True, kw_only=True)
class RedisSettings(Resources):
    password: pulumi.Output[str]
    storage: str
    """The size of its volume: twice ``max_memory`` or more."""
    max_memory: str
    """What it may hold: at most three quarters of ``memory_limit``."""


@dataclass(frozen=True, kw_only=True)
class RedisArgs(StoreArgs):
    """An ``external_host`` takes TLS alone."""

    settings: RedisSettings


class Redis(pulumi.ComponentResource):
    """Ready when Redis answers. It runs beside the data nodes, not on them: its memory is not the brokers'.

    With an external server it is nothing but that server's name.
    """

    host: pulumi.Input[str]
    tls: bool
    """Whether clients connect by TLS: outside of the cluster's network they must."""
    sentinels: tuple[str, ...] = ()
    """Each as ``host:port``. Clients ask them for the primary, if there are any, and do not call ``host``."""
    primary_name: str = ""
    """The Sentinels' name for the group."""

    def __init__(self, name: str, args: RedisArgs, opts: pulumi.ResourceOptions | None = None) -> None:
        super().__init__("eco2:redis:Redis", name, None, opts)
        self.tls = args.external_host is not None
        if args.external_host is None:
            self._serve(name, args)
        self.host = args.external_host or f"{name}.{args.namespace}.svc"
        self.register_outputs({"host": self.host})

    def _serve(self, name: str, args: RedisArgs) -> None:
        serve(name, args, server(args, name), self)


def server(args: RedisArgs, name: str = COMPONENT) -> Server:
    password = args.settings.password
    return Server(
        component=COMPONENT,
        port=PORT,
        files={"redis.conf": redis_config(args.settings), "start.sh": _START.read_text()},
        password=password,
        # For clients, and as the line by which the server reads it: from a file, never from its arguments.
        secrets={PASSWORD_KEY: password, INCLUDE_KEY: password.apply(lambda value: f"requirepass {value}\n")},
        storage=args.settings.storage,
        grace_seconds=30,
        containers=[container(args), metrics(args, name)],
    )


def redis_config(redis: RedisSettings) -> str:
    return _as_config(_directives(redis.max_memory) | {"include": f"{SECRET_DIR}/{INCLUDE_KEY}"})


def _directives(memory: str) -> dict[str, object]:
    max_memory = int(amount(memory))
    return {
        "dir": DATA_DIR,
        "appendonly": "yes",
        "appendfsync": "everysec",
        # The append-only file is the record; snapshots beside it would fork for nothing.
        "save": '""',
        # Every value goes through the file. At Redis' own 64 MB it is rewritten each half minute of 2 MB a second, and
        # clients wait for the CPU meanwhile.
        "auto-aof-rewrite-min-size": min(max_memory, _REWRITE_BYTES),
        "maxmemory": max_memory,
        # A full Redis refuses writes. Evicting would drop what clients believe to be stored.
        "maxmemory-policy": "noeviction",
        "tcp-keepalive": 60,
    }


def _as_config(directives: dict[str, object]) -> str:
    return "".join(f"{key} {value}\n" for key, value in directives.items())


def container(args: RedisArgs) -> core.ContainerArgs:
    return core.ContainerArgs(
        name="redis",
        image=args.images.redis,
        image_pull_policy=args.images.pull_policy,
        command=["sh", f"{CONFIG_DIR}/start.sh", f"{CONFIG_DIR}/redis.conf"],
        ports=[core.ContainerPortArgs(name="redis", container_port=PORT)],
        resources=requirements(args.settings),
        security_context=container_context(),
        startup_probe=by_script(ANSWERS, every=2, failures=150),
        readiness_probe=by_script(ANSWERS, every=10, failures=2),
        liveness_probe=by_script(ANSWERS, every=20, failures=3),
        volume_mounts=[
            core.VolumeMountArgs(name="data", mount_path=DATA_DIR),
            core.VolumeMountArgs(name="config", mount_path=CONFIG_DIR, read_only=True),
            core.VolumeMountArgs(name="credentials", mount_path=SECRET_DIR, read_only=True),
        ],
    )


def metrics(args: RedisArgs, name: str = COMPONENT) -> core.ContainerArgs:
    env = [
        *plain_env({"REDIS_ADDR": f"redis://localhost:{PORT}"}),
        secret_env("REDIS_PASSWORD", name, PASSWORD_KEY),
    ]
    return exporter(args.images.redis_exporter, args.images.pull_policy, env)


ANSWERS = f'REDISCLI_AUTH="$(cat {SECRET_DIR}/{PASSWORD_KEY})" redis-cli -p {PORT} ping | grep -q PONG'
"""PONG only comes once the append-only file is loaded. The password comes from its file: arguments can be seen."""
