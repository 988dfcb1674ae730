"""Runs three Redis servers and three Sentinels next to the application, using the Kubernetes startup scripts.

All six share the network of the single Redis container, so their addresses are stable with every engine.
"""

from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from infra.library.stores.replicated import files
from tests.common.clients import Json, wait_for
from tests.containers.support.application import API, REWARDS, WEBHOOKS, WELL_SECONDS, WORKER, Application

SERVERS = {f"server-{index}": 7000 + index for index in range(3)}
SENTINELS = {f"sentinel-{index}": 27000 + index for index in range(3)}
"""The ports, by service name."""

_NAME = "scans"
_FOLDER = "/etc/redis"
_REWRITE_SECONDS = 5
"""This is far less than in a stack, so that rewrites coincide with the tests' faults."""
_DEFAULT_INFO_MS = 10_000
_QUICK_INFO_MS = 500
"""How often Sentinels poll the servers. They promote no replica whose last answer is three periods old."""


@dataclass(frozen=True)
class SentinelGroup:
    application: Application

    def redis_cli(self, service: str, *command: str) -> str:
        """Runs a Redis command and returns its output, which is empty if the service does not respond."""
        client = f'REDISCLI_AUTH=$REDIS_PASSWORD timeout 10 redis-cli -p {(SERVERS | SENTINELS)[service]} "$@"'
        return self.application.exec("redis", "sh", "-c", client, "-", *command, check=False).stdout.strip()

    def primary(self) -> str:
        """Returns the primary according to the last Sentinel, which no test disrupts."""
        port = self.redis_cli("sentinel-2", "sentinel", "get-master-addr-by-name", _NAME).split()[-1]
        return next(server for server, server_port in SERVERS.items() if str(server_port) == port)

    def successor_of(self, former: str) -> str:
        wait_for("a new primary", lambda: self.primary() != former, WELL_SECONDS)
        return self.primary()

    def wait_for_promotion(self, replicas: list[str]) -> None:
        """Returns as soon as one replica becomes the primary, before the Sentinels reconfigure the other."""
        roles = "; ".join(f"redis-cli -p {SERVERS[replica]} role" for replica in replicas)
        loop = f"export REDISCLI_AUTH=$REDIS_PASSWORD; until {{ {roles}; }} | grep -qx master; do sleep 0.02; done"
        self.application.exec("redis", "timeout", str(WELL_SECONDS), "sh", "-c", loop)

    def switch_over(self, primary: str) -> None:
        """Hands over the primary role, as a pod does before it terminates."""
        self.application.exec(primary, "sh", f"{_FOLDER}/server.sh", "stop")

    def wait_until_healthy(self) -> None:
        """Waits until each Sentinel knows two replicas that it can promote."""
        self._set_info_period(_QUICK_INFO_MS)
        for sentinel in SENTINELS:
            wait_for(
                f"{sentinel} to know the replicas",
                lambda sentinel=sentinel: self._candidates(sentinel) == 2,
                WELL_SECONDS,
            )

    @contextmanager
    def default_info_period(self) -> Iterator[None]:
        self._set_info_period(_DEFAULT_INFO_MS)
        yield
        self._set_info_period(_QUICK_INFO_MS)

    def configure_sentinels(self, option: str, value: int) -> None:
        for sentinel in SENTINELS:
            assert self.redis_cli(sentinel, "sentinel", "set", _NAME, option, str(value)) == "OK"

    def deny_briefly(self, services: Iterable[str], *commands: str) -> None:
        """Makes the services refuse these commands, until just after one of them has done so."""
        clients = [f"redis-cli -p {(SERVERS | SENTINELS)[service]}" for service in services]

        def run_on_all(command: str) -> str:
            return "; ".join(f"{client} {command}" for client in clients)

        deny = run_on_all("acl setuser default " + " ".join(f"'-{command}'" for command in commands))
        wait = f"until {{ {run_on_all('acl log')}; }} | grep -qx command; do sleep 0.05; done"
        allow = f"{wait}; {run_on_all('acl setuser default +@all')}"
        background = f'setsid timeout {WELL_SECONDS} sh -c "{allow}" >/dev/null 2>&1 </dev/null &'
        self.application.exec("redis", "sh", "-c", f"export REDISCLI_AUTH=$REDIS_PASSWORD; {deny}; {background}")

    def _set_info_period(self, milliseconds: int) -> None:
        command = ("sentinel", "debug", "info-period", str(milliseconds))
        for sentinel in SENTINELS:
            wait_for(sentinel, lambda sentinel=sentinel: self.redis_cli(sentinel, *command) == "OK")

    def _candidates(self, sentinel: str) -> int:
        replicas = self.redis_cli(sentinel, "sentinel", "replicas", _NAME)
        return min(replicas.count("slave-priority\n100"), replicas.count("master-link-status\nok"))


def other_servers(server: str) -> list[str]:
    return [candidate for candidate in SERVERS if candidate != server]


def _addresses(ports: dict[str, int]) -> list[str]:
    return [f"redis:{port}" for port in ports.values()]


def compose_service(name: str, image: str, folder: Path, disk: Path | None = None) -> Json:
    data = "/data"
    if disk:
        # Sentinels get a new folder too. podman-compose would reuse their volume, which remembers the earlier servers.
        own = (disk if name in SERVERS else folder) / name
        own.mkdir()
        own.chmod(0o777)
        data = f"{own}:/data:z"
    return {
        "image": image,
        "user": "redis",
        "network_mode": "service:redis",
        "entrypoint": ["sh", f"{_FOLDER}/{name.partition('-')[0]}.sh", "start"],
        "environment": {
            "SERVERS": " ".join(_addresses(SERVERS)),
            "SENTINELS": " ".join(_addresses(SENTINELS)),
            "POD_NAME": name,
            "PRIMARY_NAME": _NAME,
            "PASSWORD_FILE": f"{_FOLDER}/password",
            "REWRITE_SECONDS": str(_REWRITE_SECONDS),
        },
        "volumes": [f"{folder}:{_FOLDER}:ro,z", data],
    }


@contextmanager
def replicated(
    application: Application, folder: Path, disk: Path | None = None, **variables: str
) -> Iterator[SentinelGroup]:
    """Switches the application to the replicated Redis during the block. ``variables`` are added to its services.

    With ``disk``, each server keeps its files in a folder there.
    """
    folder.mkdir()
    folder.chmod(0o755)
    password = application.redis().get_connection_kwargs()["password"]
    for name, text in (files("512Mi") | {"password": password}).items():
        (folder / name).write_text(text)
        (folder / name).chmod(0o644)
    variables |= {"REDIS_SENTINELS": ",".join(_addresses(SENTINELS)), "REDIS_PRIMARY_NAME": _NAME}
    image = application.image("redis")
    with (
        application.healthy_afterwards(),
        application.extra_services({name: compose_service(name, image, folder, disk) for name in SERVERS | SENTINELS}),
        application.env(API, WORKER, REWARDS, WEBHOOKS, **variables),
    ):
        group = SentinelGroup(application)
        group.wait_until_healthy()
        yield group
