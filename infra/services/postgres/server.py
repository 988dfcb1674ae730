"""A single or external PostgreSQL server, which stores reward decisions, the catalogue and ownerships."""

from dataclasses import dataclass
from pathlib import Path

import pulumi
from pulumi_kubernetes.core import v1 as core

from ...config.images import ImageSettings
from ...config.settings import PostgresSettings
from ...library.kubernetes.changes import Change, describe_object, get_value_at_path
from ...library.kubernetes.credentials import plain_env, secret_env
from ...library.kubernetes.hooks import Inputs, create_before_update_hook
from ...library.kubernetes.probes import by_connection, by_script
from ...library.kubernetes.resources import requirements
from ...library.kubernetes.security import APP_UID, container_context
from ...library.postgres.spec import major_version_from_tag
from ...library.postgres.updates import OTHER_MAJOR
from ...library.stores.store import DATA_DIR, PASSWORD_KEY, Server, StoreArgs, exporter, serve
from .postgres_config import DATABASE, PORT, USER, account_file, clients_file, server_config

COMPONENT = "postgres"
CONFIG_DIR = "/etc/eco2-postgres"
SECRET_DIR = "/run/secrets/postgres"
SOCKET_DIR = "/run/postgresql"
START = Path(__file__).with_name("postgres-start.sh")
GRACE_SECONDS = 60
"""Time for the shutdown checkpoint. A server that is killed earlier has more WAL to replay at its next start."""


@dataclass(frozen=True, kw_only=True)
class PostgresArgs(StoreArgs):
    """To use an existing server, set ``settings.host``."""

    settings: PostgresSettings
    images: ImageSettings
    is_followed: bool
    """Whether Debezium reads the server's write-ahead log."""


class Postgres(pulumi.ComponentResource):
    """Ready when PostgreSQL accepts connections. For an external server, it only provides the hostname."""

    host: pulumi.Input[str]

    def __init__(self, name: str, args: PostgresArgs, opts: pulumi.ResourceOptions | None = None) -> None:
        super().__init__("eco2:postgres:Postgres", name, None, opts)
        external = args.external_host or args.settings.host
        if not external:
            self._serve(name, args)
        self.host = external or f"{name}.{args.namespace}.svc"
        self.register_outputs({"host": self.host})

    def _serve(self, name: str, args: PostgresArgs) -> None:
        serve(name, args, server(args), self)


def server(args: PostgresArgs) -> Server:
    return Server(
        component=COMPONENT,
        port=PORT,
        files=files(args.settings, is_followed=args.is_followed),
        password=args.settings.password,
        secrets={PASSWORD_KEY: args.settings.password},
        storage=args.settings.storage,
        grace_seconds=GRACE_SECONDS,
        containers=[container(args), metrics(args)],
        volumes=[core.VolumeArgs(name="socket", empty_dir=core.EmptyDirVolumeSourceArgs())],
        hooks=create_before_update_hook("eco2-single-postgres", _check_version),
    )


def _check_version(old: Inputs, new: Inputs) -> None:
    """Refuses another major version, if both images' tags begin with one."""
    before, after = (
        major_version_from_tag(get_value_at_path(inputs, "spec.template.spec.containers[0].image"))
        for inputs in (old, new)
    )
    if before and after:
        Change(describe_object(new), {"major": before}, {"major": after}).require_unchanged(
            "PostgreSQL version", "major", OTHER_MAJOR
        )


def files(settings: PostgresSettings, *, is_followed: bool) -> dict[str, str]:
    """Returns the files to mount. The image has to provide only PostgreSQL's binaries."""
    clients = f"{CONFIG_DIR}/pg_hba.conf"
    return {
        "start.sh": START.read_text(),
        "postgresql.conf": server_config(
            settings, clients_file=clients, socket_dir=SOCKET_DIR, is_followed=is_followed
        ),
        "pg_hba.conf": clients_file(),
        "passwd": account_file(APP_UID, home=DATA_DIR),
    }


def container(args: PostgresArgs) -> core.ContainerArgs:
    return core.ContainerArgs(
        name="postgres",
        image=args.images.postgres,
        image_pull_policy=args.images.pull_policy,
        command=["sh", f"{CONFIG_DIR}/start.sh"],
        ports=[core.ContainerPortArgs(name="postgres", container_port=PORT)],
        env=plain_env(
            {
                "PGDATA": f"{DATA_DIR}/pgdata",
                "DATABASE": DATABASE,
                "CONFIG_FILE": f"{CONFIG_DIR}/postgresql.conf",
                "AUTH_FILE": f"{SECRET_DIR}/{PASSWORD_KEY}",
            }
        ),
        resources=requirements(args.settings.resources),
        security_context=container_context(),
        # PostgreSQL listens during a crash recovery, however long that takes. A restart would only repeat it.
        startup_probe=by_connection(PORT, every=2, failures=300),
        liveness_probe=by_connection(PORT, every=20, failures=30),
        # No other pod can take over, so a slow server stays in its Service.
        readiness_probe=by_script(TAKES_CONNECTIONS, every=10, failures=30),
        # On SIGTERM, PostgreSQL would wait for all clients to disconnect.
        lifecycle=core.LifecycleArgs(pre_stop=core.LifecycleHandlerArgs(exec_=core.ExecActionArgs(command=STOP))),
        volume_mounts=[
            core.VolumeMountArgs(name="data", mount_path=DATA_DIR),
            core.VolumeMountArgs(name="socket", mount_path=SOCKET_DIR),
            core.VolumeMountArgs(name="config", mount_path=CONFIG_DIR, read_only=True),
            # PostgreSQL looks up its user in /etc/passwd, and images differ in which users they define.
            core.VolumeMountArgs(name="config", mount_path="/etc/passwd", sub_path="passwd", read_only=True),
            core.VolumeMountArgs(name="credentials", mount_path=SECRET_DIR, read_only=True),
        ],
    )


STOP = ["pg_ctl", "stop", "--mode=fast", "--no-wait", "--silent"]
TAKES_CONNECTIONS = 'set -- /usr/lib/postgresql/*/bin; PATH="$1:$PATH"; exec pg_isready --quiet --timeout=8'
"""The readiness probe's script. It must start no child process, not even a subshell.

PostgreSQL is process 1, so it inherits the children of a probe that times out. If one of them fails or is killed,
PostgreSQL takes it for a crashed backend, and drops all connections to recover.

The PATH bypasses Debian's Perl wrapper, which uses three times as much CPU as pg_isready itself.
"""


def metrics(args: PostgresArgs) -> core.ContainerArgs:
    """Returns the exporter's container. Its ``/probe`` connects to any address, but sends no password."""
    env = [
        *plain_env({"DATA_SOURCE_URI": f"localhost:{PORT}/{DATABASE}?sslmode=disable", "DATA_SOURCE_USER": USER}),
        secret_env("DATA_SOURCE_PASS", COMPONENT, PASSWORD_KEY),
    ]
    return exporter(args.images.postgres_exporter, args.images.pull_policy, env)
