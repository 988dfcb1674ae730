"""Tests that a start never waits forever, and that its error includes the logs of the failed containers."""

import os
import shlex
import sys
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from itertools import chain, count, repeat
from pathlib import Path
from types import SimpleNamespace

import pytest

from app.api.problems import redis_unavailable_error
from app.runtime import health
from eco2._base.errors import CliError
from eco2._base.paths import Checkout
from eco2._base.processes import run
from eco2._cli.containers import project, readiness, watch

FOREVER = "exec sleep 600"


@pytest.fixture(autouse=True)
def quick_polls(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(watch, "_POLL_SECONDS", 0.01)


def fake_compose(folder: Path, **states: Iterable[str]) -> SimpleNamespace:
    """Runs shell scripts instead of Compose. Each poll reads each service's next restart count, exit code and start."""
    engine = folder / "engine"
    engine.write_text('#!/bin/sh\necho "output of $3"; echo "error of $3" >&2\n')
    engine.chmod(0o755)
    polls = zip(*states.values(), strict=False)

    def run_engine(verb: str, *_: str) -> str:
        if verb == "exec":
            return run(["cat", folder / "redis-damage"])
        return "\n".join(map(" ".join, zip(states, next(polls), strict=True)))

    return SimpleNamespace(
        engine=engine,
        command_with_profiles=("sh", "-c"),
        checkout=Checkout(folder),
        variables=os.environ,
        compose_variables={project.NAME: "test"},
        containers=lambda _: list(states),
        run_engine=run_engine,
    )


def start(folder: Path, script: str, **states: Iterable[str]) -> None:
    with watch.watch_for_failures(fake_compose(folder, **states)) as watching:
        watching.run(script, quiet=True)


def fail_readiness_check(folder: Path, url: str) -> list[str]:
    """Runs the real check against one service, and returns the lines of the error."""
    compose = fake_compose(folder, rabbitmq=repeat("0 0 now"), redis=repeat("0 0 now"), postgres=repeat("0 0 now"))
    with pytest.raises(CliError) as error, watch.watch_for_failures(compose) as watching:
        watching.run_readiness_check(shlex.join([sys.executable, readiness.__file__, "1", url]))
    return str(error.value).splitlines()


@contextmanager
def serve_health(state: health.Health) -> Iterator[str]:
    with health.serve(state, 0) as server:
        try:
            yield f"http://127.0.0.1:{server.server_port}/readyz"
        finally:
            server.shutdown()


def test_slow_broker_is_named_first_with_its_log(tmp_path: Path) -> None:
    with serve_health(health.ConsumerHealth()) as url:
        lines = fail_readiness_check(tmp_path, url)
    assert lines[:-1] == [
        "the application did not start, because its services cannot use rabbitmq",
        "The log of rabbitmq ends with:",
        "    output of rabbitmq",
        "    error of rabbitmq",
        '127.0.0.1 is not ready: {"status": "unavailable", "detail": "rabbitmq: not connected"}',
    ]


@pytest.mark.parametrize(
    ("complaint", "servers"),
    [
        ("postgres: does not answer", ["postgres"]),
        (redis_unavailable_error("is unavailable").detail, ["redis"]),
        ("the block list is not loaded: it needs the broker and Redis", []),
    ],
)
def test_only_the_log_of_an_unusable_server_is_shown(tmp_path: Path, complaint: str, servers: list[str]) -> None:
    with serve_health(SimpleNamespace(is_ready=False, complaint=complaint)) as url:
        lines = fail_readiness_check(tmp_path, url)
    assert [line.split()[-1] for line in lines if "output of" in line] == servers
    assert complaint in lines[-2]


def test_crash_loop_fails_start_with_log(tmp_path: Path) -> None:
    with pytest.raises(CliError, match="keep failing: migration\n") as error:
        start(tmp_path, FOREVER, redis=repeat("0 0 now"), migration=(f"{number} 1 now" for number in count()))
    assert "    output of migration\n    error of migration\n`make logs`" in str(error.value)
    assert "redis" not in str(error.value)


def test_redis_that_waits_with_damaged_files_fails_start_with_cause(tmp_path: Path) -> None:
    (tmp_path / "redis-damage").write_text("The manifest is missing.\n")
    with pytest.raises(CliError, match=r"files are damaged:\n    The manifest is missing.\n.* compose exec redis"):
        start(tmp_path, FOREVER, redis=repeat("0 0 now"))


def test_earlier_restarts_and_one_short_outage_are_tolerated(tmp_path: Path) -> None:
    def outage() -> Iterable[str]:
        yield from ("0 0 now", *["40 0 now"] * 10)
        (tmp_path / "ready").touch()
        yield from repeat("40 0 now")

    start(tmp_path, "until [ -e ready ]; do sleep 0.01; done", old=repeat("99 0 yesterday"), redis=outage())


def test_failed_start_shows_output_and_exited_containers(tmp_path: Path) -> None:
    with pytest.raises(CliError, match="did not start\n    no such network\ndefinitions exited with code 2") as error:
        start(
            tmp_path,
            "echo no such network >&2; exit 1",
            definitions=chain(["0 2 yesterday"], repeat("0 2 2026-01-01 10:00:00 +0000 UTC")),
            authz=repeat("0 137 yesterday"),
        )
    assert "error of definitions" in str(error.value)
    assert "authz" not in str(error.value)


def test_command_that_hangs_times_out(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(watch, "_WAIT_SECONDS", 0)
    with pytest.raises(CliError, match="did not start within 0 s"):
        start(tmp_path, FOREVER, redis=repeat("0 0 now"))
