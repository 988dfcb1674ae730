"""Edits a copy of the checkout under `make dev`. It needs only a shell in that copy, so it works with every engine."""

import json
import re
import shlex
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass

from tests.common.clients import wait_for

TASK_BODY = '"""Classifies the photo."""'
_START_SECONDS = 900
_RELOAD_SECONDS = 180
_REPLACE = """
import pathlib, sys
name, old, new = sys.argv[1:]
file = pathlib.Path(name)
assert file.read_text().count(old) == 1, "the text that this test changes has moved"
file.write_text(file.read_text().replace(old, new))
"""


@dataclass(frozen=True)
class DevSession:
    shell: Callable[[str], str]

    def edit(self, file: str, old: str, new: str) -> None:
        self.shell(shlex.join(["python3", "-c", _REPLACE, file, old, new]))

    def read_output(self) -> str:
        return self.shell("cat dev.log")

    def wait_for_output(self, pattern: str, seconds: float = _RELOAD_SECONDS) -> None:
        def is_shown() -> bool:
            output = self.read_output()
            assert "make: ***" not in output, output
            return bool(re.search(pattern, output))

        wait_for(f"`make dev` to print {pattern}", is_shown, seconds, every_seconds=1)

    def get(self, path: str) -> str:
        return self.shell(f"curl --silent --noproxy '*' localhost:${{API_PORT:-8000}}{path}")

    def set_version(self, name: str) -> None:
        """Marks the code, and waits until the API and scan-worker have both loaded it with all earlier edits."""
        path = f"/features/{name}"  # The gateway forwards only the first segments in PUBLIC_PATHS.
        source = f'router.get("{path}")(lambda: "is live")\n'
        self.shell(f"echo {shlex.quote(source)} >>app/api/page.py; echo 'print(\"loaded {name}\")' >>app/tasks.py")
        self.wait_for_output(f"scan-worker.*loaded {name}")
        wait_for("the new route", lambda: "is live" in self.get(path), _RELOAD_SECONDS, every_seconds=1)

    def scan(self) -> str:
        """Completes a scan, and returns its ID."""
        status = json.loads(self.shell("make scan PHOTO=tests/data/can.jpg OPTIONS=--json").splitlines()[-1])
        assert status["status"] == "completed"
        return status["task_id"]


@contextmanager
def make_dev(shell: Callable[[str], str]) -> Iterator[DevSession]:
    """Runs `make dev` during the block, and leaves the containers running."""
    session = DevSession(shell)
    make = int(shell("touch dev.log; make dev MODEL=stand-in >dev.log 2>&1 & echo $!"))
    try:
        session.wait_for_output("watching app/", _START_SECONDS)
        yield session
    finally:
        # A background job ignores SIGINT. The command treats SIGTERM the same.
        shell(f"pkill -TERM -P {make} || true")
    session.wait_for_output("`make stop` stops the containers")


def check_edit_and_recovery(session: DevSession) -> None:
    """Edits a task, breaks its syntax, and repairs it."""
    session.edit("app/tasks.py", TASK_BODY, f'{TASK_BODY}\n    print("edited task ran for " + scan_id)')
    session.set_version("edited")
    session.wait_for_output(f"edited task ran for {session.scan()}")

    session.edit("app/tasks.py", '"edited task', "broken task")
    session.wait_for_output("scan-worker.*SyntaxError")
    session.wait_for_output("scan-worker.*Save a file in app/ to start it again")

    session.edit("app/tasks.py", "broken task", '"repaired task')
    session.set_version("repaired")
    session.wait_for_output(f"repaired task ran for {session.scan()}")
