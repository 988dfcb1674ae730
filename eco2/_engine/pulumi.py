"""Runs the Pulumi CLI for one stack.

The Automation API does not expose Pulumi's process. On a file or S3 backend, it cannot stop an update: its ``cancel``
only deletes the lock.
"""

import os
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass, field, replace
from pathlib import Path
from tempfile import TemporaryDirectory

from eco2._base.console import say, say_to_stderr
from eco2._base.processes import last_lines
from eco2._base.subprocesses import call_program, find_program
from eco2._engine import locks
from eco2._engine.events import Events, Message
from eco2._engine.progress import hide_routine_warnings

_VARIABLES = {
    "PULUMI_SKIP_UPDATE_CHECK": "true",
    # Pulumi offers --event-log only with its debug commands.
    "PULUMI_DEBUG_COMMANDS": "true",
}
_TUNING = {
    # Collect garbage less often. By default, it takes about 10% of a preview.
    "GOGC": "400",
}
"""The user's environment overrides these variables."""
ENGINE_VARIABLES = {
    **_TUNING,
    # An installed Pulumi can find the AWS stand-in only on PATH.
    "PULUMI_IGNORE_AMBIENT_PLUGINS": "false",
    # With https_proxy set, Python's gRPC would call the engine through the proxy and hang.
    "no_grpc_proxy": "127.0.0.1",
    # Otherwise, the Kubernetes plugin would use the surrounding cluster when it runs in a pod.
    "KUBERNETES_SERVICE_HOST": "",
    "KUBERNETES_SERVICE_PORT": "",
}
"""The variables for a preview without a cluster, and for the lab."""
_READ_SECONDS = 0.25

Show = Callable[[str], object]
"""Receives Pulumi's output while it runs."""


def show_on_terminal(text: str) -> None:
    sys.stdout.write(text)
    sys.stdout.flush()


@dataclass(frozen=True)
class Outcome:
    code: int
    output: str
    errors: str

    @property
    def last_lines(self) -> str:
        return last_lines(self.output + self.errors)


@dataclass(frozen=True)
class Pulumi:
    folder: Path
    stack: str
    file: Path
    """The stack's settings."""
    environment: Mapping[str, str] = field(default_factory=dict)

    def with_variables(self, variables: Mapping[str, str]) -> "Pulumi":
        return replace(self, environment={**self.environment, **variables})

    def run(self, *arguments: str, stdin: str = "") -> str:
        """Runs a short command such as `config` or `stack`, and returns its output. Raises ``ProgramError``."""
        options = ["--stack", self.stack, "--non-interactive", "--color=never"]
        options += [f"--config-file={self.file}"] * (arguments[0] == "config")
        variables = {**_VARIABLES, **self.environment}
        return call_program("pulumi", *arguments, *options, folder=self.folder, stdin=stdin, environment=variables)

    def preview(self, *options: str) -> Events:
        """Runs a preview without showing it. If it fails, the result has an error or a violation."""
        events = Events()
        outcome = self.operate("preview", "--suppress-progress", *options, events=events)
        if outcome.code and not (events.errors or events.violations):
            events.errors.append(Message("", outcome.last_lines))
        return events

    def operate(
        self,
        *arguments: str,
        show: Show | None = None,
        events: Events | None = None,
        must_stop: Callable[[], bool] = lambda: False,
    ) -> Outcome:
        """Runs `preview`, `up` or `refresh` without a time limit, and fills ``events``. Raises ``StackLocked``."""
        while locks.is_locked((outcome := self._follow(arguments, show, events, must_stop)).errors):
            locks.claim_stale_locks(outcome.errors, self.stack)
            say("Removing the lock of an update that was killed on this machine.")
            self.run("cancel", "--yes")
        if show and outcome.errors:
            say_to_stderr(outcome.errors.rstrip())
        return outcome

    def _follow(
        self, arguments: Sequence[str], show: Show | None, events: Events | None, must_stop: Callable[[], bool]
    ) -> Outcome:
        """Pulumi writes to files, because a closed pipe would kill it before it has saved its state."""
        with ExitStack() as stack:
            folder = stack.enter_context(TemporaryDirectory(prefix="eco2-", ignore_cleanup_errors=True))
            output, errors, log = (Path(folder, name) for name in ("output", "errors", "events"))
            text = stack.enter_context(output.open("w+", encoding="utf-8", errors="replace"))
            data = stack.enter_context(log.open("w+b"))

            def read_news() -> None:
                if events:
                    events.feed(data.read())
                if show and (news := text.read()):
                    show(hide_routine_warnings(news))

            stack.callback(read_news)
            has_color = show is show_on_terminal and sys.stdout.isatty() and "NO_COLOR" not in os.environ
            options = [f"--color={'always' if has_color else 'never'}", *[f"--event-log={log}"] * bool(events)]
            with self._start([*arguments, *options], output, errors) as process:
                while process.poll() is None and not must_stop():
                    with suppress(subprocess.TimeoutExpired):
                        process.wait(_READ_SECONDS)
                    read_news()
            return Outcome(process.returncode, *(file.read_text("utf-8", "replace") for file in (output, errors)))

    @contextmanager
    def _start(self, arguments: Sequence[str], output: Path, errors: Path) -> Iterator[subprocess.Popen[bytes]]:
        """Runs Pulumi during the block. It has its own process group, so that it gets each interruption once."""
        options = (f"--stack={self.stack}", f"--config-file={self.file}", "--non-interactive")
        with output.open("ab") as stdout, errors.open("ab") as stderr:
            process = subprocess.Popen(
                [find_program("pulumi", self.environment), *arguments, *options],
                cwd=self.folder,
                env={**_TUNING, **os.environ, **_VARIABLES, **self.environment},
                stdin=subprocess.DEVNULL,
                stdout=stdout,
                stderr=stderr,
                start_new_session=True,
                creationflags=getattr(subprocess, "CREATE_NEW_PROCESS_GROUP", 0),
            )
        try:
            # A preview takes no lock.
            if arguments[0] != "preview":
                locks.record_process(process.pid)
            yield process
        finally:
            if _stop(process):
                locks.forget_process(process.pid)


def _stop(process: subprocess.Popen[bytes]) -> bool:
    """Returns whether Pulumi has ended in order. A second Ctrl-C makes it exit without recording unfinished steps."""
    requests = 0
    next_request = 0.0
    while process.poll() is None:
        with suppress(KeyboardInterrupt):
            # Programs such as `timeout` send their signal twice.
            if time.monotonic() >= next_request:
                requests += 1
                next_request = time.monotonic() + 1
                process.send_signal(getattr(signal, "CTRL_BREAK_EVENT", signal.SIGINT))
                say_to_stderr("Waiting for Pulumi to stop ...")
            process.wait()
    return process.returncode >= 0 and requests < 2
