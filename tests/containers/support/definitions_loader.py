"""Gives definitions files to a real broker of the selected series. It has no network, so its shovels reach nobody."""

import json
import shutil
import uuid
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path
from typing import NamedTuple

from eco2._base.paths import Checkout
from eco2._base.processes import run
from eco2._cli.containers.engine import find_engine
from tests.common.clients import wait_for
from tests.containers.support.lone_broker import prepare_image

PLUGINS = [
    f"rabbitmq_{name}" for name in ("consistent_hash_exchange", "federation", "recent_history_exchange", "shovel")
]
_BOOTED = "Server startup complete"
_FAILED = "BOOT FAILED"
_SAVE_CPU = "--env=RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS=+S 1 +sbwt none +sbwtdcpu none +sbwtdio none"
_SCRIPT = Path(__file__).with_name("load_files.erl")
_SETTINGS = {
    "rabbitmq.conf": "load_definitions = /files/boot.json\nlisteners.tcp = none\n",
    # A single worker imports the entries in the file's order.
    "advanced.config": "[{rabbit, [{definition_import_work_pool_size, 1}]}].",
    "enabled_plugins": f"[{', '.join(PLUGINS)}].",
}


class Outcome(NamedTuple):
    error: str
    """It is empty if the file was loaded."""
    queues: list[str]


class LoadingBroker:
    def __init__(self, folder: Path) -> None:
        self._folder = folder
        self._compose = find_engine(replace(Checkout.locate_current(), called_in=folder))
        self._image = prepare_image(self._compose)
        self._name = f"eco2-loader-{uuid.uuid4().hex[:12]}"
        folder.chmod(0o755)
        shutil.copy(_SCRIPT, folder)
        for name, text in _SETTINGS.items():
            (folder / name).write_text(text)

    @contextmanager
    def boot(self, content: bytes = b"{}") -> Iterator[bool]:
        """Starts a new broker with this definitions file, and yields whether it has booted."""
        (self._folder / "boot.json").write_bytes(content)
        volumes = [f"--volume={self._folder / name}:/etc/rabbitmq/{name}:ro,z" for name in _SETTINGS]
        options = [f"--name={self._name}", "--network=none", "--hostname=localhost", _SAVE_CPU, *volumes]
        try:
            self._call("run", "--detach", *options, f"--volume={self._folder}:/files:ro,z", self._image)
            wait_for("the boot has ended", lambda: any(map(self._has_logged, (_BOOTED, _FAILED))), 240, 1)
            yield self._has_logged(_BOOTED)
        finally:
            self._call("rm", "--force", "--volumes", self._name)

    def load(self, contents: Sequence[bytes | Path], *, is_import: bool = False) -> list[Outcome]:
        """Loads each file or folder into the emptied broker, as at boot. An import finds the default vhost and user."""
        batch = self._folder / "batch"
        shutil.rmtree(batch, ignore_errors=True)
        batch.mkdir()
        for index, content in enumerate(contents):
            path = batch / f"{index:05}.{'import' if is_import else 'boot'}"
            if isinstance(content, Path):
                shutil.copytree(content, path)
            else:
                path.write_bytes(content)
        output = self._call("exec", self._name, "rabbitmqctl", "eval_file", f"/files/{_SCRIPT.name}")
        return [Outcome(**json.loads(line)) for line in output.splitlines() if line.startswith("{")]

    def export(self) -> bytes:
        return self._call("exec", self._name, "rabbitmqctl", "--silent", "export_definitions", "-").encode()

    def _has_logged(self, text: str) -> bool:
        return text in self._call("logs", self._name)

    def _call(self, *words: str) -> str:
        return run([self._compose.engine, *words], environment=self._compose.environment, timeout_seconds=1200)
