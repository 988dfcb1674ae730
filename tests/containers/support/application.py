"""Runs the application in containers as `make run` does, with helpers to inspect it and inject faults."""

import json
import os
import shutil
import socket
import subprocess
import zlib
from collections import Counter
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import replace
from functools import cached_property
from itertools import product
from pathlib import Path
from typing import Any, Self

import httpx
import psycopg
import pytest
import redis
import yaml
from kombu import Connection

from app import topology
from app.definitions import ADMINISTRATOR, password_variable
from eco2._base.paths import Checkout
from eco2._base.processes import run
from eco2._cli.containers import project, variables
from eco2._cli.containers.application import launch_containers, remove_containers
from eco2._cli.containers.engine import find_engine
from lab.clients.apis import open_management_client
from lab.clients.brokers import count_listeners
from lab.clients.processes import find_cgroup_processes, kill_processes
from lab.clients.processes import find_processes as running_in
from tests.certificates import Authority
from tests.common.additions import ADDED_WORKERS
from tests.common.brokers import quick_retries
from tests.common.clients import ROOT, Broker, Json, ModelControl, Scans, wait_for

API = "scan-api"
WORKER = "scan-worker"
REWARDS = "reward-worker"
WEBHOOKS = "webhook-worker"
BEAT = "celery-beat"
CHARACTER = "character"
OWNERSHIPS = "character-worker"
COPIES = "users-worker"
AUTHZ = "authz"
GATEWAY = "gateway"
CONNECT = "kafka-connect"
KAFKA = "kafka"
OUTBOX = "outbox"
EVENTS = "events-worker"

APP_SERVICES = ("character-migration", API, WORKER, REWARDS, BEAT, CHARACTER, OWNERSHIPS, COPIES)
"""The services that every version of the application has."""

METRICS_PORT = 9000
SECOND = {"authz-2": AUTHZ, "character-2": CHARACTER, "gateway-2": GATEWAY, "scan-api-2": API}
"""Maps each second container to the service that it duplicates."""
ON_DEMAND = (AUTHZ, *SECOND)
"""These services run only when a test starts them."""
PORTS = {
    API: [8000],
    "scan-api-2": [8000],
    AUTHZ: [50052, METRICS_PORT],
    "authz-2": [50052, METRICS_PORT],
    BEAT: [METRICS_PORT],
    CHARACTER: [50051, METRICS_PORT],
    "character-2": [50051, METRICS_PORT],
    EVENTS: [METRICS_PORT],
    GATEWAY: [8080, METRICS_PORT, 9001],
    "gateway-2": [8080, 8443, METRICS_PORT, 9001],
    OWNERSHIPS: [METRICS_PORT],
    CONNECT: [8083],
    KAFKA: [19092],
    "model": [8000],
    OUTBOX: [METRICS_PORT],
    "postgres": [5432],
    "rabbitmq": [5672, 15672],
    "redis": [6379],
    REWARDS: [METRICS_PORT],
    WEBHOOKS: [METRICS_PORT],
    WORKER: [METRICS_PORT],
    COPIES: [METRICS_PORT],
    **{worker.name: [METRICS_PORT] for worker in ADDED_WORKERS},
}
"""The ports that tests connect to. Each is published on a free port of the loopback address only."""
IN_COMPOSE_FILE = {(GATEWAY, 8080): "API_PORT", ("rabbitmq", 15672): "MANAGEMENT_PORT", (KAFKA, 19092): "KAFKA_PORT"}
"""The ports that compose.yaml already publishes, and the variables that set their numbers."""
WELL_SECONDS = 120
HOST_NAME = "host.containers.internal"
"""This machine's hostname inside the test containers. Podman provides it, and Docker is configured to."""
_AUTHORITY = "/srv/authority.crt"

WITH_FAULT_HOOKS = {
    API: {"command": ["python", "-m", "fault_hooks", "app.api"]},
    WORKER: {"command": ["python", "-m", "fault_hooks", "celery", "-A", "app", "worker"]},
}
"""Tests request faults through the image URLs of their scans."""


class Application:
    """One instance of the application, with its own containers, volumes, passwords and ports."""

    def __init__(
        self,
        name: str,
        folder: Path,
        event_bus: str = "rabbitmq",
        *,
        app_image: str = "",
        redis_script: Path | None = None,
        for_tests: bool = True,
    ) -> None:
        """``app_image`` overrides this checkout's image for the services in ``APP_SERVICES``.

        ``redis_script`` overrides compose/redis.sh. ``for_tests`` enables fault injection and tracing.
        """
        self.name = name
        self._app_image = app_image
        self._redis_script = redis_script
        file = folder / variables.NAME
        self._variables = variables.ensure_passwords(file, ROOT / "compose.yaml")
        free = free_ports(name)
        self._ports = {(service, port): next(free) for service, ports in PORTS.items() for port in ports}
        self.collector_port = next(free)
        """The port on ``host`` to which all services send traces. Tests start a collector there on demand."""
        self.spare_ports = free
        """Further ports, for services that tests run on this machine."""
        collector = f"http://{HOST_NAME}:{self.collector_port}"
        self._environment = default_environment(collector) if for_tests else {}
        # A copy, because the clone's umask may hide the original from the containers' user.
        hooks = shutil.copyfile(Path(__file__).with_name("fault_hooks.py"), folder / "fault_hooks.py")
        mount = {"volumes": [f"{hooks}:/srv/fault_hooks.py:ro,z"]}
        self._hooks = {name: service | mount for name, service in WITH_FAULT_HOOKS.items()} if for_tests else {}
        self.second_gateway = folder / "gateway"
        """The second gateway's configuration folder. Tests write ``envoy.json`` into it."""
        self.second_gateway.mkdir(exist_ok=True)
        self.authority = Authority.create(folder / "authority")
        """The CA that webhook-worker trusts instead of the public ones."""
        self._beside: dict[str, Json] = {}
        self._override = folder / "override.yaml"
        engine = find_engine(replace(Checkout.locate_current(), called_in=folder))
        port_variables = {name: str(self._ports[port]) for port, name in IN_COMPOSE_FILE.items()}
        port_variables |= {project.NAME: name, "EVENT_BUS": event_bus, "MODEL": variables.STAND_IN}
        # The tests' image URLs lead nowhere. The stand-in classifies them by their names.
        port_variables["IMAGE_URL_DOWNLOADER"] = "model"
        self._compose = replace(
            engine,
            command=(*engine.command, f"--file={self._override}"),
            environment={**engine.environment, **port_variables},
            profiles=(variables.KAFKA,) if event_bus == "kafka" else (),
        )
        self._write_override()

        self._clients = ExitStack()

    def __enter__(self) -> Self:
        """Starts the application with no data, even if an earlier instance with this name left some."""
        remove_containers(self._compose.with_profiles("second"), delete_data=True)
        launch_containers(self._compose)
        return self

    def __exit__(self, *_: object) -> None:
        self._clients.close()
        remove_containers(self._compose.with_profiles("second"), delete_data=True)

    # Clients.

    @cached_property
    def scans(self) -> Scans:
        return Scans(self._http(GATEWAY, 8080))

    @cached_property
    def model(self) -> ModelControl:
        return ModelControl(self._http("model", 8000))

    @cached_property
    def broker(self) -> Broker:
        login = (ADMINISTRATOR, self._variables[password_variable(ADMINISTRATOR)])
        http = open_management_client(self.url("rabbitmq", 15672), login)
        return Broker(self._clients.enter_context(http), topology.VHOST)

    @cached_property
    def _plain(self) -> httpx.Client:
        """Returns a shared client without keep-alive, as services may restart. Creating a client costs 0.2 s of CPU."""
        return self._clients.enter_context(httpx.Client(timeout=5, limits=httpx.Limits(max_keepalive_connections=0)))

    def _http(self, service: str, port: int) -> httpx.Client:
        client = httpx.Client(base_url=self.url(service, port), timeout=30)
        return self._clients.enter_context(client)

    def url(self, service: str, port: int) -> str:
        return f"http://127.0.0.1:{self._ports[service, port]}"

    def port(self, service: str, port: int) -> int:
        """Returns the port on 127.0.0.1 that maps to a port of the service."""
        return self._ports[service, port]

    def amqp(self) -> Connection:
        """Returns an administrator's broker connection for bulk messaging. It connects on first use."""
        return Connection(
            hostname="127.0.0.1",
            port=self.port("rabbitmq", 5672),
            userid=ADMINISTRATOR,
            password=self._variables[password_variable(ADMINISTRATOR)],
            virtual_host=topology.VHOST,
        )

    def local_variables(self, service: str) -> dict[str, str]:
        """Returns the environment with which the API or a worker runs on this machine instead of in a container."""
        return {
            **dict.fromkeys(("RABBITMQ_HOST", "REDIS_HOST", "CHARACTER_HOST"), "127.0.0.1"),
            **dict.fromkeys(("MODEL_VISION", "MODEL_ANSWER", "MODEL_API_KEY"), variables.STAND_IN),
            "RABBITMQ_PORT": str(self.port("rabbitmq", 5672)),
            "RABBITMQ_USERNAME": service,
            "RABBITMQ_PASSWORD": self._variables[password_variable(service)],
            "REDIS_PORT": str(self.port("redis", 6379)),
            "REDIS_PASSWORD": self._variables["REDIS_PASSWORD"],
            "CHARACTER_PORT": str(self.port(CHARACTER, 50051)),
            "MODEL_BASE_URL": f"{self.url('model', 8000)}/v1",
            **{name: self._compose.environment[name] for name in ("EVENT_BUS", "IMAGE_URL_DOWNLOADER")},
        }

    @cached_property
    def host(self) -> str:
        """Returns the address of ``HOST_NAME``, on which a test can accept connections from the containers."""
        address = self.exec(API, "getent", "ahostsv4", HOST_NAME).stdout.split()[0]
        with socket.socket() as probe:
            try:
                probe.bind((address, 0))
            except OSError:
                pytest.skip("the containers' network is not this machine's, as with Docker Desktop or rootless Docker")
        return address

    def redis(self, *, binary: bool = False) -> redis.Redis:
        """Returns a Redis client with full permissions, for direct inspection and configuration."""
        return redis.Redis(
            host="127.0.0.1",
            port=self.port("redis", 6379),
            password=self._variables["REDIS_PASSWORD"],
            socket_timeout=10,
            decode_responses=not binary,
        )

    def query(self, sql: str) -> list[tuple[Any, ...]]:
        """Runs one PostgreSQL statement and returns its rows. This works while the database is read-only for others."""
        with psycopg.connect(
            host="127.0.0.1",
            port=self.port("postgres", 5432),
            dbname="character",
            user="postgres",
            password=self._variables["POSTGRES_PASSWORD"],
            options="-c default_transaction_read_only=off",
            connect_timeout=10,
            autocommit=True,
        ) as connection:
            result = connection.execute(sql)
            return result.fetchall() if result.description else []

    def _page(self, service: str, page: str) -> httpx.Response:
        port = 8000 if service.startswith(API) else METRICS_PORT
        if service.startswith(GATEWAY) and page == "readyz":
            port = 9001
        return self._plain.get(f"{self.url(service, port)}/{page}")

    def metrics(self, service: str) -> str:
        """Returns a service's Prometheus metrics."""
        return self._page(service, "metrics").text

    def metric(self, service: str, name: str, label: str = "") -> float:
        """Sums a metric's series whose labels contain ``label``."""
        lines = [line for line in self.metrics(service).splitlines() if line.startswith((f"{name}{{", f"{name} "))]
        series = [line.rpartition(" ") for line in lines]
        return sum(float(value) for key, _, value in series if label in key)

    @contextmanager
    def quick_retries(self, seconds: float = 0.05) -> Iterator[None]:
        """Shortens the retry delay of scans and rewards during the block."""
        with quick_retries(self.broker, seconds):
            yield

    # Containers.

    def container(self, service: str) -> str:
        """Returns the ID of the service's container, which changes when the container is recreated."""
        found = self._containers(service, "--all")
        assert len(found) == 1, f"{service} has {len(found)} containers"
        return found[0]

    def _containers(self, service: str, *options: str) -> list[str]:
        """Returns the service's running containers. ``options`` are extra arguments for the engine's ``ps``."""
        label = "--filter=label=com.docker.compose"
        filters = (f"{label}.project={self.name}", f"{label}.service={service}")
        return self._engine("ps", "--quiet", "--no-trunc", *filters, *options).split()

    def processes(self, service: str, program: str = "") -> list[int]:
        """Returns the host PIDs of all processes, or of those that run ``program``. Waits for a restart to finish."""
        container = self.container(service)
        wait_for(f"{service} runs", lambda: self._has_started(container))
        return running_in(program, container) if program else find_cgroup_processes(container)

    def _has_started(self, container: str) -> bool:
        """For a moment after a kill, the engine still reports the container as running."""
        state = json.loads(self._engine("inspect", "--type=container", container))[0]["State"]
        return bool(state["Running"]) and state["Pid"] in find_cgroup_processes(container)

    def kill(self, *services: str) -> None:
        """Sends SIGKILL to all processes of these services at once. The engine restarts their containers."""
        kill_processes([process for service in services for process in self.processes(service)])

    def signal(self, name: str, *services: str) -> None:
        """Sends a signal to each service's main process through the engine."""
        self._engine("kill", f"--signal={name}", *map(self.container, services))

    @contextmanager
    def frozen(self, *services: str) -> Iterator[None]:
        """Suspends the services' main processes during the block. Their connections stay open."""
        self._signal_servers("STOP", services)
        try:
            yield
        finally:
            self._signal_servers("CONT", services)

    def _signal_servers(self, name: str, services: tuple[str, ...]) -> None:
        self.signal(name, *services)
        if "redis" in services:
            # Its main process is a shell that waits for the server.
            self.exec("redis", "sh", "-c", f"kill -{name} -1")

    @contextmanager
    def memory_within(self, growth_bytes: int, service: str) -> Iterator[None]:
        """Asserts that the main process neither exits nor grows by more than ``growth_bytes`` during the block."""
        # Reset the peak. A process that decodes photos closes its files in /proc to its own user.
        self._engine("exec", "--user=0", self.container(service), "sh", "-c", "echo 5 >/proc/1/clear_refs")
        started = self._inspect(service)["State"]["StartedAt"]
        before = self._peak_bytes(service)
        yield
        assert self._inspect(service)["State"]["StartedAt"] == started, f"{service} restarted"
        assert self._peak_bytes(service) - before < growth_bytes

    def _peak_bytes(self, service: str) -> int:
        return int(self.exec(service, "grep", "VmHWM", "/proc/1/status").stdout.split()[1]) * 1024

    def restarts(self, *services: str) -> int:
        """Returns how often the engine has automatically restarted the services' containers."""
        return sum(int(self._inspect(service)["RestartCount"]) for service in services)

    def exec(self, service: str, *command: str, check: bool = True) -> subprocess.CompletedProcess[str]:
        """Runs a command in a service's container."""
        words = (self._compose.engine, "exec", self.container(service), *command)
        result = subprocess.run(words, env=self._compose.variables, capture_output=True, text=True, check=False)
        assert result.returncode == 0 or not check, f"{' '.join(command)}: {result.stdout}{result.stderr}"
        return result

    def run_image(self, service: str, options: list[str], *command: str) -> str:
        """Runs a command in a new container of a service's image, without a network, and returns its output."""
        return self._engine("run", "--rm", "--network=none", *options, self._inspect(service)["Image"], *command)

    def rabbitmqctl(self, *words: str) -> str:
        return self.exec("rabbitmq", "rabbitmqctl", "--quiet", *words).stdout

    def cut_off(self, service: str) -> None:
        """Makes the broker close all connections of a service. Its unacknowledged messages are redelivered."""
        self.broker.http.delete(f"/api/connections/username/{service}").raise_for_status()

    @contextmanager
    def unreachable(self, port: int, *services: str, silently: bool = False) -> Iterator[None]:
        """Blocks this port for these services during the block, by rejecting connections or dropping all packets.

        Other services are not affected, and nothing has to restart.
        """
        out = ("OUTPUT", "--protocol", "tcp", "--dport", str(port), "--jump")
        back = ("INPUT", "--protocol", "tcp", "--sport", str(port), "--jump")
        rules = [(*out, "DROP"), (*back, "DROP")] if silently else [(*out, "REJECT", "--reject-with", "tcp-reset")]
        networks = [f"--net=/proc/{self.processes(service)[0]}/ns/net" for service in services]
        with ExitStack() as stack:
            for network, rule in product(networks, rules):
                iptables = ("nsenter", network, "iptables", "--wait")
                run((*iptables, "--insert", *rule))
                stack.callback(run, (*iptables, "--delete", *rule))
            yield

    def logs(self, service: str) -> str:
        """Returns the stdout and stderr of the service's container since it was created."""
        words = (self._compose.engine, "logs", self.container(service))
        streams = {"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
        return subprocess.run(words, env=self._compose.variables, text=True, check=True, **streams).stdout

    def stop(self, *services: str) -> None:
        """Stops the services at the same time, as an update would, and leaves them stopped."""
        self._engine("stop", "--time=90", *map(self.container, services))

    def start(self, *services: str) -> None:
        """Starts stopped containers. On-demand services are created first."""
        if on_demand := set(services) & set(ON_DEMAND):
            self._make(*on_demand)
        self._engine("start", *map(self.container, services))

    @contextmanager
    def without(self, *services: str) -> Iterator[None]:
        """Stops these services during the block."""
        try:
            self.stop(*services)
            yield
        finally:
            self.start(*services)

    @contextmanager
    def running(self, *services: str, **values: str) -> Iterator[None]:
        """Runs these optional services during the block, which starts once they are ready.

        ``values`` are environment variables, in addition to those inherited from the service that each one duplicates.
        """
        before = dict(self._environment)
        self._environment |= {service: before.get(service, {}) | values for service in services}
        self._write_override()
        try:
            self.start(*services)
            self._wait_until_ready(*services)
            yield
        finally:
            self.stop(*services)
            self._environment = before

    @contextmanager
    def extra_services(self, services: dict[str, Json]) -> Iterator[None]:
        """Runs these extra Compose services during the block. They start in order and are removed afterwards."""
        self._beside = services
        self._write_override()
        try:
            self._make(*services)
            self._engine("start", *map(self.container, services))
            yield
        finally:
            if existing := [found for service in services for found in self._containers(service, "--all")]:
                at_once = ("--time=0",) if self._compose.engine != "docker" else ()
                self._engine("rm", "--force", "--volumes", *at_once, *existing)
            self._beside = {}
            self._write_override()

    @contextmanager
    def env(self, *services: str, **values: str) -> Iterator[None]:
        """Overrides environment variables of these services during the block."""
        before = {service: dict(self._environment.get(service, {})) for service in services}
        try:
            self._set_env({service: had | values for service, had in before.items()})
            yield
        finally:
            self._set_env(before)

    @contextmanager
    def command(self, service: str, *words: str) -> Iterator[None]:
        """Overrides the service's command during the block."""
        before = self._hooks
        try:
            self._hooks = before | {service: {"command": list(words)}}
            self._set_env({service: self._environment.get(service, {})})
            yield
        finally:
            self._hooks = before
            self._set_env({service: self._environment.get(service, {})})

    def image(self, service: str) -> str:
        """Returns the name of the service's image, which depends on the engine."""
        return str(self._inspect(service)["Config"]["Image"])

    def volume_folder(self, service: str, path: str) -> Path:
        """Returns the folder on this machine that the service mounts at ``path``."""
        [mount] = (mount for mount in self._inspect(service)["Mounts"] if mount["Destination"] == path)
        return Path(mount["Source"])

    def configuration(self, service: str) -> Json:
        """Returns what the engine has recorded about how the service's container was created."""
        return dict(self._inspect(service)["Config"])

    def exit_code(self, service: str) -> int:
        """Returns the exit code of the service's stopped container."""
        return int(self._inspect(service)["State"]["ExitCode"])

    def _set_env(self, wanted: dict[str, dict[str, str]]) -> None:
        self._environment |= wanted
        self._write_override()
        self._make(*wanted)
        self._engine("start", *map(self.container, wanted))
        self._wait_until_ready(*wanted)

    def _make(self, *services: str) -> None:
        """Creates the services' containers, unless they are already up to date."""
        self._compose.with_profiles(variables.AUTHZ, "second").read("up", "--no-start", "--no-deps", *services)

    def _inspect(self, service: str) -> Json:
        found: list[Json] = json.loads(self._engine("inspect", "--type=container", self.container(service)))
        return found[0]

    def _engine(self, *words: str) -> str:
        command = (self._compose.engine, *words)
        result = subprocess.run(command, env=self._compose.variables, capture_output=True, text=True, check=False)
        assert result.returncode == 0, f"{' '.join(command)}: {result.stderr}"
        return result.stdout

    def _write_override(self) -> None:
        """Writes the Compose override file as JSON, which is valid YAML."""
        services: dict[str, Json] = {}
        for service, ports in PORTS.items():
            extra_ports = [port for port in ports if (service, port) not in IN_COMPOSE_FILE]
            first = SECOND.get(service, service)
            services[service] = {
                **self._hooks.get(first, {}),
                "ports": [f"127.0.0.1:{self._ports[service, port]}:{port}" for port in extra_ports],
                "environment": {**self._environment.get(first, {}), **self._environment.get(service, {})},
            }
            if self._compose.engine == "docker":
                services[service]["extra_hosts"] = [f"{HOST_NAME}:host-gateway"]
        if self._app_image:
            for service in APP_SERVICES:
                services.setdefault(service, {})["image"] = self._app_image
            # Every version has these commands. The first two releases cannot run `celery -A app worker`.
            services[WORKER]["command"] = ["python", "-m", "app.worker", "scan"]
            services[REWARDS]["command"] = ["python", "-m", "app.worker", "reward"]
        if self._redis_script:
            mount = f"{self._redis_script}:/srv/redis.sh:ro,z"
            services["redis"] |= {"volumes": [mount], "entrypoint": "sh /srv/redis.sh"}
        origin = yaml.safe_load((ROOT / "compose.yaml").read_text())["services"]
        for second, first in SECOND.items():
            # With "extends", the second container would also inherit the first one's ports.
            environment = {**origin[first].get("environment", {}), **services[second]["environment"]}
            services[second] = {**origin[first], **services[second], "environment": environment, "profiles": ["second"]}
        services[WEBHOOKS]["volumes"] = [f"{self.authority.certificate}:{_AUTHORITY}:ro,z"]
        services["gateway-2"]["volumes"] = [f"{self.second_gateway}:/gateway:ro,z"]
        self._override.write_text(json.dumps({"services": services | self._beside}, indent=1))

    # Health.

    def is_ready(self, service: str) -> bool:
        if service == "redis":
            return self.is_ready(API)
        return self._page(service, "readyz").status_code == 200

    def _wait_until_ready(self, *services: str) -> None:
        for service in services:
            wait_for(f"{service} to be ready", lambda service=service: self.is_ready(service), WELL_SECONDS)

    def wait_until_healthy(self) -> None:
        """Waits until the stores respond, every service is ready, and all consumers and listeners are connected."""
        self._wait_until_ready(API, WORKER, REWARDS, WEBHOOKS, BEAT, CHARACTER, OWNERSHIPS, COPIES)
        wait_for("consumers on every queue", self._is_consumed, WELL_SECONDS)
        wait_for("a queue for each listener", self._is_listened_to, WELL_SECONDS)

    @contextmanager
    def healthy_afterwards(self) -> Iterator[None]:
        """Restores the application after the block, so that later tests find it healthy."""
        try:
            yield
        finally:
            self.wait_until_healthy()

    def _is_consumed(self) -> bool:
        consumed = {item["queue"]["name"] for item in self.broker.list_in_vhost("consumers")}
        return consumed >= {task.queue for task in topology.TASKS} | {topology.SAVE_OWNERSHIP, topology.SAVE_CHARACTER}

    def _is_listened_to(self) -> bool:
        expected: Counter[str] = Counter()
        for service in [service for service in topology.SERVICES if service.listens]:
            containers = [name for name in (service.name, f"{service.name}-2") if self._containers(name)]
            expected.update({exchange: len(containers) for exchange in service.listens})
        return count_listeners(self.broker.list_in_vhost("queues")) == +expected


def default_environment(collector: str) -> dict[str, dict[str, str]]:
    """Returns each service's variables that differ from compose.yaml."""
    traces = {"OTEL_EXPORTER_OTLP_ENDPOINT": collector, "OTEL_BSP_SCHEDULE_DELAY": "500", "no_proxy": HOST_NAME}
    soon = {"BATCH_SECONDS": "1"}
    # This machine's addresses on the containers' networks.
    receivers = {"WEBHOOK_PRIVATE_CIDRS": "10.0.0.0/8,172.16.0.0/12,192.168.0.0/16"}
    return {
        API: traces | receivers,
        WORKER: traces,
        REWARDS: traces,
        **{worker.name: traces for worker in ADDED_WORKERS},
        CHARACTER: traces | {"DRAIN_SECONDS": "0.1"},
        OWNERSHIPS: traces | soon,
        COPIES: traces | soon,
        WEBHOOKS: receivers | {"SSL_CERT_FILE": _AUTHORITY},
    }


def instance_name(purpose: str) -> str:
    """Returns a name that is unique to this checkout and pytest process."""
    return f"eco2-{purpose}-{zlib.crc32(bytes(ROOT)):08x}-{os.environ.get('PYTEST_XDIST_WORKER', 'gw0')}"


def free_ports(name: str) -> Iterator[int]:
    """Yields free ports from the instance's own range.

    The range is below the ephemeral ports, so outgoing connections cannot take a port before its container starts.
    Up to four pytest processes never share a range, because they start their instances at the same time.
    """
    process = int(os.environ.get("PYTEST_XDIST_WORKER", "gw0").removeprefix("gw"))
    first = 20_000 + (4 * zlib.crc32(name.encode()) + zlib.crc32(bytes(ROOT)) + process) % 100 * 100
    for port in range(first, first + 100):
        with socket.socket() as probe, suppress(OSError):
            probe.bind(("127.0.0.1", port))
            # An engine that was killed leaves its forwarding rules, which divert connections from a free port.
            probe.listen()
            probe.settimeout(1)
            with socket.create_connection(("127.0.0.1", port), timeout=1) as client, probe.accept()[0]:
                # The side that closes first keeps its port reserved for a minute.
                client.close()
            probe.close()
            yield port
