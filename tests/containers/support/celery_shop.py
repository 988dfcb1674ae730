"""An ordinary Celery app on a real broker, with the vhost, permissions, settings and commands of ``CeleryApp``."""

import json
import os
import secrets
import signal
import socket
import subprocess
import sys
import sysconfig
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any

import httpx

from infra.library.celery import checks, processes, vhost
from infra.library.celery.arguments import Beat, Worker
from infra.library.rabbitmq.definitions import Rights
from tests.common.clients import ROOT, Broker, wait_for
from tests.common.package import UV
from tests.containers.support.application import Application

VHOST = "shop"
DEFAULT = Worker(concurrency=2, options=["--hostname=default@here"])
REPORTS = Worker(queues=["reports"], concurrency=1, longest_task="20s", options=["--hostname=reports@here"])
QUEUES = vhost.worker_queues([DEFAULT, REPORTS])
PROBE_TIMEOUT_SECONDS = 6
IMPATIENT = {"ECO2_PATIENCE_SECONDS": str(PROBE_TIMEOUT_SECONDS)}
RESULTS_DATABASE = 9


class CeleryProcess:
    """A running worker or beat, with its probe endpoints."""

    def __init__(self, command: list[str], env: dict[str, str], log: Path) -> None:
        with socket.create_server(("127.0.0.1", 0)) as free:
            self._port = free.getsockname()[1]
        self.log = log
        env = env | {"ECO2_PROBES_PORT": str(self._port)}
        with log.open("ab") as output:
            self.process = subprocess.Popen(
                command, cwd=Shop.FOLDER, env=env, stdout=output, stderr=output, start_new_session=True
            )

    def probe(self, page: str) -> bool:
        return httpx.get(f"http://127.0.0.1:{self._port}/{page}", verify=False).is_success

    def read_warnings(self) -> dict[str, Any]:
        return httpx.get(f"http://127.0.0.1:{self._port}/warnings", verify=False).json()

    def stays_alive(self, seconds: float) -> None:
        end = time.monotonic() + seconds
        while time.monotonic() < end:
            assert self.probe("livez"), self.log.read_text()
            time.sleep(0.3)

    def kill(self) -> None:
        with suppress(ProcessLookupError):
            os.killpg(self.process.pid, signal.SIGKILL)
        self.process.wait()


def mounted_launcher(folder: Path) -> Path:
    """Writes the files of the launcher's ConfigMap below ``folder``, once, and returns their folder."""
    launcher = folder / "launcher"
    if not launcher.exists():
        launcher.mkdir()
        for name, text in processes.launcher_files().items():
            (launcher / name).write_text(text, encoding="utf-8")
    return launcher


def install_celery(series: str, folder: Path) -> Path:
    """Installs an older Celery and its dependencies below ``folder``, and returns the entry for PYTHONPATH."""
    return install_locked(f"celery-{series}", folder)


def install_locked(name: str, folder: Path) -> Path:
    """Installs one of the shop's lock files below ``folder``, and returns the entry for PYTHONPATH."""
    return install_lock_file(Shop.FOLDER / f"{name}.lock", folder / name)


def install_lock_file(lock: Path, target: Path) -> Path:
    options = ("--quiet", "--require-hashes", "--no-deps", f"--python={sys.executable}", f"--target={target}")
    subprocess.run([UV, "--system-certs", "pip", "install", *options, "--requirement", lock], check=True)
    return target


def hook_environment(folder: Path) -> dict[str, str]:
    """Returns the variable that gives this Python a prefix with the launcher's files where a pod has them."""
    library = folder / "prefix" / "lib"
    version = sys.version_info
    if not library.exists():
        library.mkdir(parents=True)
        (library / f"python3.{version.minor}").symlink_to(sysconfig.get_path("stdlib"))
        (library / f"python3{version.minor}.zip").symlink_to(mounted_launcher(folder))
    return {"PYTHONHOME": str(library.parent)}


class Shop:
    """The app in tests/data/celery, in its own vhost. The management API takes the place of the operator."""

    FOLDER = ROOT / "tests" / "data" / "celery"

    def __init__(self, application: Application, folder: Path, celery: str = "") -> None:
        """``celery`` selects an older release series than the project's own, such as "5.6"."""
        self._path = prepend_pythonpath(install_celery(celery, folder)) if celery else os.environ.get("PYTHONPATH", "")
        self.broker = Broker(application.broker.http, VHOST)
        self.port = application.port("rabbitmq", 5672)
        self._folder = folder
        self._password = secrets.token_hex(24)
        self._users = set[str]()
        connection_options = application.redis().get_connection_kwargs()
        self._backend = (
            f"redis://:{connection_options['password']}@127.0.0.1:{connection_options['port']}/{RESULTS_DATABASE}"
        )
        self.redis = application.redis().from_url(self._backend)

    def declare(self, dead_letter_policy: dict[str, int] | None = None) -> None:
        wanted = vhost.build_vhost_definitions(VHOST, [DEFAULT, REPORTS], dead_letter_policy or {})
        self._put(f"vhosts/{VHOST}", default_queue_type="quorum")
        for exchange in wanted.exchanges:
            self._put(f"exchanges/{VHOST}/{exchange.name}", type=exchange.type, durable=True)
        for queue in wanted.queues:
            self._put(f"queues/{VHOST}/{queue.name}", durable=True, arguments={"x-queue-type": "quorum"})
        for policy in wanted.policies:
            fields = {"pattern": policy.pattern, "apply-to": policy.apply_to, "definition": policy.definition}
            self._put(f"policies/{VHOST}/{policy.name}", **fields)
        for binding in wanted.bindings:
            path = f"/api/bindings/{VHOST}/e/{binding.exchange}/q/{binding.queue}"
            self.broker.http.post(path, json={"routing_key": binding.routing_key}).raise_for_status()

    def delete(self) -> None:
        for path in (f"vhosts/{VHOST}", *(f"users/{user}" for user in self._users)):
            self.broker.http.delete(f"/api/{path}").raise_for_status()
        self.redis.flushdb()

    def _put(self, path: str, **fields: Any) -> None:
        self.broker.http.put(f"/api/{path}", json=fields).raise_for_status()

    def login(self, permissions: Rights) -> dict[str, str]:
        if permissions.name not in self._users:
            self._users.add(permissions.name)
            self._put(f"users/{permissions.name}", password=self._password, tags="")
            granted = {"configure": permissions.configure, "write": permissions.write, "read": permissions.read}
            self._put(f"permissions/{VHOST}/{permissions.name}", **granted)
        return {
            "PATH": os.environ["PATH"],
            "PYTHONPATH": self._path,
            "CELERY_BROKER_URL": f"amqp://{permissions.name}:{self._password}@127.0.0.1:{self.port}/{VHOST}",
            "CELERY_RESULT_BACKEND": self._backend,
            "ECO2_CELERY_SETTINGS": vhost.build_celery_settings(QUEUES, ""),
        }

    def env(self, process: Worker | Beat) -> dict[str, str]:
        if isinstance(process, Beat):
            permissions = vhost.publisher_permissions("shop-beat", "shop", control=True)
        else:
            permissions = vhost.worker_permissions("-".join(("shop", *process.queues)), "shop", process.queues)
        return self.login(permissions) | processes.build_env_variables("shop", process)

    @contextmanager
    def running(self, process: Worker | Beat, *options: str, **env: str) -> Iterator[CeleryProcess]:
        words = [
            word.replace(checks.SCHEDULE_FOLDER, str(self._folder))
            for word in processes.build_container_command(process)[2:]
        ]
        log = self._folder / f"{words[0]}-{secrets.token_hex(3)}.log"
        command = [sys.executable, str(mounted_launcher(self._folder)), *words, *options]
        started = CeleryProcess(command, self.env(process) | env, log)
        try:
            wait_for(f"{words[0]} is ready ({log})", lambda: started.probe("readyz") and started.probe("livez"))
            yield started
        finally:
            started.kill()

    def publish(self, statement: str, *, control: bool = False, **env: str) -> Any:
        """Runs a statement in a publisher process and returns its ``answer``. On failure, raises with the output."""
        credentials = self.login(vhost.publisher_permissions(f"shop-web-{control}", "shop", control=control))
        program = f"from celery import *; from shop import *; answer = None\n{statement}\nprint(json.dumps(answer))"
        return json.loads(self._run(["-c", program], credentials | {"SHOP_IS_PUBLISHER": "1"} | env))

    def web(self, program: str, *, hook: bool = True, control: bool = False, **env: str) -> Any:
        """Runs a whole program as a publisher, and returns its ``answer`` variable."""
        credentials = self.login(vhost.publisher_permissions(f"shop-web-{control}", "shop", control=control))
        if hook:
            credentials |= {**hook_environment(self._folder), "ECO2_BROKER_URL": credentials["CELERY_BROKER_URL"]}
        lines = ("import json, os; from celery import Celery; answer = None", program, "print(json.dumps(answer))")
        return json.loads(self._run(["-c", "\n".join(lines)], credentials | env))

    def module(self, name: str, text: str) -> dict[str, str]:
        """Writes an app that extends the shop, and returns the variables that make a worker run it."""
        (self._folder / f"{name}.py").write_text(f"from shop import *\n{text}")
        return {"CELERY_APP": f"{name}:app", "PYTHONPATH": os.pathsep.join((str(self._folder), self._path))}

    def result(self, task_id: str, seconds: float = 90) -> Any:
        def stored() -> dict[str, Any] | None:
            found = json.loads(self.redis.get(f"celery-task-meta-{task_id}") or "{}")
            return found if found.get("status") == "SUCCESS" else None

        return wait_for(f"the result of {task_id}", stored, seconds)["result"]

    def starts(self, name: str) -> int:
        return int(self.redis.get(name) or 0)

    def launcher(self, *words: str) -> str:
        """Runs the launcher with the environment of a default worker's pod."""
        return self._run([str(mounted_launcher(self._folder)), *words], self.env(DEFAULT))

    def celery(self, *words: str) -> str:
        return self._run(["-m", "celery", *words], self.env(DEFAULT))

    def _run(self, words: list[str], env: dict[str, str]) -> str:
        result = subprocess.run(
            [sys.executable, *words], cwd=self.FOLDER, env=env, capture_output=True, text=True, timeout=120, check=False
        )
        if result.returncode:
            raise RuntimeError(result.stdout + result.stderr)
        return result.stdout


def prepend_pythonpath(folder: Path) -> str:
    return os.pathsep.join(filter(None, (str(folder), os.environ.get("PYTHONPATH"))))
