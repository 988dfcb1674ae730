"""Watches a project's containers while they start, so that a failure ends the wait and shows the container's log."""

import re
import subprocess
import tempfile
import time
from collections import Counter
from collections.abc import Collection, Iterator, Sequence
from contextlib import contextmanager, suppress
from typing import IO, NamedTuple

from eco2._base.errors import CliError
from eco2._base.processes import CommandError, last_lines, terminate_process
from eco2._cli.containers import project
from eco2._cli.containers.compose import ENGINE_SECONDS, Compose

_POLL_SECONDS = 3
_FAILED_POLLS = 4
"""A container keeps failing if so many polls find that it has restarted again. Podman restarts without a pause, so a
plain count of restarts would not tolerate a short outage."""
_WAIT_SECONDS = 600
_FORMAT = (
    '{{index .Config.Labels "com.docker.compose.service"}} {{.RestartCount}} {{.State.ExitCode}} {{.State.StartedAt}}'
)
_UNUSABLE_SERVER = re.compile(r'"detail": ?"(rabbitmq|redis|postgres|kafka)\b', re.IGNORECASE)
"""If a service cannot use a server, the detail of its readiness response begins with that server's name."""
_REDIS_DAMAGE = "/dev/shm/redis-damage"
"""redis-aof.sh writes the cause and the choices to this file."""


class _ContainerState(NamedTuple):
    service: str
    restarts: int
    exit_code: int
    started_at: str


class FailureWatcher:
    """Counts only failures that happen after it was created."""

    def __init__(self, compose: Compose) -> None:
        self._compose = compose
        self._containers = compose.containers(compose.compose_variables[project.NAME])
        self._first = self._latest = self._inspect_containers()
        self._failed_polls: Counter[str] = Counter()

    def run(self, *arguments: str, quiet: bool = False) -> None:
        """Runs a Compose command that waits for containers. ``quiet`` shows its output only if it fails.

        Raises ``CliError`` if it fails or times out, or if a container keeps failing.
        """
        with tempfile.TemporaryFile("w+", errors="replace") as file:
            output = file if quiet else None
            if not self._succeeds(arguments, output, output):
                file.seek(0)
                raise CliError(f"the application did not start\n{last_lines(file.read())}".rstrip())

    def run_readiness_check(self, *arguments: str) -> None:
        """Runs a Compose command that starts readiness.py, and raises ``CliError`` like ``run``.

        The error begins with the servers that the services cannot use, because they are the likely cause.
        """
        with tempfile.TemporaryFile("w+", errors="replace") as file:
            if self._succeeds(arguments, None, file):
                return
            file.seek(0)
            reasons = file.read()
        servers = {server.lower() for server in _UNUSABLE_SERVER.findall(reasons)}
        raise CliError("\n".join([*self._describe_servers(servers), reasons]).rstrip())

    def _describe_servers(self, servers: Collection[str]) -> Iterator[str]:
        cause = f", because its services cannot use {' and '.join(sorted(servers))}" if servers else ""
        yield f"the application did not start{cause}"
        for container, state in self._latest.items():
            if state.service in servers:
                yield f"The log of {state.service} ends with:\n{self._read_log_tail(container)}"

    def _succeeds(self, arguments: Sequence[str], output: IO[str] | None, errors: IO[str] | None) -> bool:
        """Raises ``CliError`` if the command times out, or if a container keeps failing."""
        deadline = time.monotonic() + _WAIT_SECONDS
        with run_in_background(self._compose, arguments, output, errors) as child:
            while not exits_soon(child):
                self._raise_if_failing()
                self._raise_if_redis_is_damaged()
                if time.monotonic() > deadline:
                    raise CliError(f"the application did not start within {_WAIT_SECONDS} s")
        return child.returncode == 0

    def describe_failures(self) -> Iterator[str]:
        """Yields the end of the log of each container that has restarted or exited with an error."""
        self._poll_containers()
        for container, state in self._latest.items():
            if self._failed_polls[container]:
                yield f"{state.service} has restarted. Its log ends with:\n{self._read_log_tail(container)}"
            elif state.exit_code and state != self._first[container]:
                log = self._read_log_tail(container)
                yield f"{state.service} exited with code {state.exit_code}. Its log ends with:\n{log}"

    def _raise_if_failing(self) -> None:
        """Raises ``CliError`` if a container keeps failing."""
        self._poll_containers()
        failing = [
            self._latest[container].service for container, polls in self._failed_polls.items() if polls >= _FAILED_POLLS
        ]
        if failing:
            raise CliError(f"the application did not start, because these keep failing: {', '.join(sorted(failing))}")

    def _raise_if_redis_is_damaged(self) -> None:
        """Raises ``CliError`` if Redis cannot load its files. Its container keeps running, and waits for a decision."""
        for container in (container for container, state in self._latest.items() if state.service == "redis"):
            try:
                damage = self._compose.run_engine("exec", container, "cat", _REDIS_DAMAGE)
            except CommandError:
                continue
            prefix = "eco2" if self._compose.checkout.called_in else "python3 -m eco2"
            raise CliError(
                f"the application did not start, because Redis' files are damaged:\n{last_lines(damage)}\n"
                f"To run a command in that container, put `{prefix} compose exec redis` before it. "
                f"Then run `{self._compose.checkout.command('run')}` again."
            )

    def _poll_containers(self) -> None:
        before = self._latest
        self._latest = self._inspect_containers()
        self._failed_polls.update(
            container for container, state in self._latest.items() if state.restarts > before[container].restarts
        )

    def _inspect_containers(self) -> dict[str, _ContainerState]:
        lines = self._compose.run_engine("inspect", "--type=container", f"--format={_FORMAT}", *self._containers)
        rows = (line.split(maxsplit=3) for line in lines.splitlines() if line)
        states = (
            _ContainerState(service, int(restarts), int(code), started) for service, restarts, code, started in rows
        )
        return dict(zip(self._containers, states, strict=True))

    def _read_log_tail(self, container: str) -> str:
        """Returns the end of stdout and stderr, in the order in which they were written."""
        log = subprocess.run(
            [self._compose.engine, "logs", "--tail=100", container],
            env=self._compose.variables,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            timeout=ENGINE_SECONDS,
            check=False,
        )
        return last_lines(log.stdout.decode(errors="replace"))


@contextmanager
def watch_for_failures(compose: Compose) -> Iterator[FailureWatcher]:
    """Adds the logs of failed containers to any ``CliError`` of the block. The containers must already exist."""
    watch = FailureWatcher(compose)
    try:
        yield watch
    except CliError as error:
        lines = [str(error)]
        with suppress(CommandError, subprocess.TimeoutExpired):
            lines.extend(watch.describe_failures())
        logs, stop = map(compose.checkout.command, ("logs", "stop"))
        raise CliError("\n".join([*lines, f"`{logs}` shows all logs, and `{stop}` stops the containers."])) from error


@contextmanager
def run_in_background(
    compose: Compose, argv: Sequence[str], output: IO[str] | None = None, errors: IO[str] | None = None
) -> Iterator[subprocess.Popen[bytes]]:
    """The command gets its own process group, because Docker's client would leave its Compose plugin running."""
    child = subprocess.Popen(
        [*compose.command_with_profiles, *argv],
        cwd=compose.checkout.root,
        env=compose.variables,
        stdin=subprocess.DEVNULL,
        stdout=output,
        stderr=errors,
        start_new_session=True,
    )
    try:
        yield child
    finally:
        if child.poll() is None:
            terminate_process(child)


def exits_soon(child: subprocess.Popen[bytes]) -> bool:
    with suppress(subprocess.TimeoutExpired):
        child.wait(_POLL_SECONDS)
    return child.returncode is not None
