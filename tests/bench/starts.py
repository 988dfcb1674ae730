"""The CPU time that each program of the application's image takes to start.

A program runs as it does in a pod: as the first process, and as a user who cannot write to the image. It has no
network, and is measured until it has ended or only waits for its stores. This needs root.
"""

import json
import os
import signal
import subprocess
import tarfile
import time
from contextlib import suppress
from pathlib import Path

WORKER = "celery -A app worker"
PROGRAMS = {
    "scan-api": "python -m app.api",
    "scan-worker": WORKER,
    "reward-worker": WORKER,
    "webhook-worker": WORKER,
    "character": "python -m app.character",
    "savers": "python -m app.savers users",
    "authz": "python -m app.authz serve",
    "celery-beat": "python -m app.beat",
    "migration": "python -m app.character.migrate",
    "catalogue reload": "python -m app.character.catalogue reload",
    "gateway (Compose)": "python -m app.gateway",
}
ENVIRONMENT = {
    **dict.fromkeys(("RABBITMQ_HOST", "REDIS_HOST", "POSTGRES_HOST", "CHARACTER_HOST"), "127.0.0.1"),
    **dict.fromkeys(("RABBITMQ_PASSWORD", "REDIS_PASSWORD", "POSTGRES_PASSWORD"), "unused"),
    **dict.fromkeys(("MODEL_VISION", "MODEL_ANSWER", "WEBHOOK_SECRET"), "unused"),
    "MODEL_BASE_URL": "http://127.0.0.1:1/v1",
}
_LIMIT_SECONDS = 120
_LOOK_SECONDS = 0.05
_QUIET_LOOKS = 6
"""A program has started when none of its threads is runnable in this many consecutive polls."""


class UnpackedImage:
    """An image archive, unpacked into the empty folder ``root``."""

    def __init__(self, archive: Path, root: Path) -> None:
        self._root = root
        with tarfile.open(archive) as image:
            [manifest] = json.loads(_read(image, "manifest.json"))
            self._config = json.loads(_read(image, manifest["Config"]))["config"]
            for layer in manifest["Layers"]:
                subprocess.run(["tar", "--extract", "--directory", root], input=_read(image, layer), check=True)

    def starts(self) -> dict[str, float]:
        """Returns the startup CPU time in milliseconds, by program."""
        return {name: self._start_seconds(name) * 1000 for name in PROGRAMS}

    def _command(self, name: str) -> str:
        """Returns the command with which the image's own commit deploys a program."""
        has_celery_worker = any(self._root.glob("srv/app/worker/*worker.py"))
        if PROGRAMS[name] == WORKER and not has_celery_worker:
            return f"python -m app.worker {name.removesuffix('-worker')}"
        return PROGRAMS[name]

    def _start_seconds(self, name: str) -> float:
        command = self._command(name)
        words = [
            *("unshare", "--net", "--pid", "--kill-child"),
            *("chroot", f"--userspec={self._config['User']}", str(self._root)),
            *("env", f"--chdir={self._config['WorkingDir']}", *command.split()),
        ]
        environment = dict(entry.split("=", 1) for entry in self._config["Env"]) | ENVIRONMENT
        environment["RABBITMQ_USERNAME"] = name  # selects a worker's queues
        log = self._root / "start.log"
        with log.open("w") as output, subprocess.Popen(words, env=environment, stdout=output, stderr=output) as parent:
            program = _wait_until_quiet(parent.pid)
            for pid in program:
                os.kill(pid, signal.SIGKILL)
            _, status, usage = os.wait4(parent.pid, 0)
        assert program or status == 0, f"{command} failed:\n{log.read_text()}"
        return usage.ru_utime + usage.ru_stime


def _read(image: tarfile.TarFile, name: str) -> bytes:
    file = image.extractfile(name)
    assert file is not None, f"{name} is not a file in {image.name!r}"
    return file.read()


def _wait_until_quiet(parent: int) -> list[int]:
    """Waits until the child of ``parent`` only sleeps, and returns its ID in a list. The list is empty if it ended."""
    quiet = 0
    deadline = time.monotonic() + _LIMIT_SECONDS
    children: list[int] = []
    while quiet < _QUIET_LOOKS:
        time.sleep(_LOOK_SECONDS)
        if _states(parent) == {"Z"}:
            return []
        children = [int(pid) for pid in Path(f"/proc/{parent}/task/{parent}/children").read_text().split()]
        quiet = quiet + 1 if children and _states(children[0]) == {"S"} else 0
        if time.monotonic() > deadline:
            for pid in children:
                os.kill(pid, signal.SIGKILL)
            raise TimeoutError(f"a program was still starting after {_LIMIT_SECONDS} s")
    return children


def _states(pid: int) -> set[str]:
    """Returns the states of a process's threads, as ps shows them."""
    with suppress(OSError):  # The process may have exited.
        return {stat.read_text().rpartition(")")[2].split()[0] for stat in Path(f"/proc/{pid}/task").glob("*/stat")}
    return set()
