"""Tests that `make run` and `make test` tell a user who cannot use Docker how to fix it."""

import os
from pathlib import Path

import pytest

from eco2._base.errors import CliError
from eco2._base.paths import Checkout
from eco2._cli.containers import engine


@pytest.mark.parametrize(
    ("script", "advice"),
    [
        ("", "install Docker "),
        ("echo 'Cannot connect to the Docker daemon' >&2; echo; exit 1", r"start Docker \(Cannot connect"),
        ("echo 'dial unix docker.sock: connect: permission denied' >&2; exit 1", "join the group `docker`"),
        ('[ "$1" != compose ]', "install Docker's Compose plugin"),
    ],
    ids=["missing", "stopped", "no permission", "no plugin"],
)
def test_run_and_test_give_same_docker_advice(
    script: str, advice: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    if script:
        (tmp_path / "docker").write_text(f"#!/bin/sh\n{script}\n")
        (tmp_path / "docker").chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.setattr(os, "geteuid", lambda: 1000)
    monkeypatch.setattr(engine, "terminate_all", lambda: None)
    with pytest.raises(CliError, match=advice) as of_run:
        engine.find_engine(Checkout(tmp_path))
    with pytest.raises(SystemExit) as of_test:
        engine.main()
    assert of_test.value.code == f"error: {of_run.value}"
    assert engine.installed_engine_problem() == str(of_run.value)


@pytest.mark.parametrize(("program", "is_usable"), [("docker", True), ("podman", True), ("apt-get", False)])
def test_engine_check_accepts_only_an_installed_engine_for_root_on_debian(
    program: str, is_usable: bool, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / program).write_text("#!/bin/sh\n")
    (tmp_path / program).chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.setattr(os, "geteuid", lambda: 0)
    monkeypatch.setattr(engine, "_is_debian", lambda: True)
    assert (engine.installed_engine_problem() == "") == is_usable


@pytest.mark.parametrize(
    ("scripts", "outcome"),
    [
        ({"podman": "true"}, "podman"),
        ({"podman": "true", "docker": '[ "$1" = --version ] && echo podman version 4.9.3'}, "podman"),
        ({"podman": "true", "docker": "true"}, "docker"),
        ({"podman": "true", "docker": "false"}, "start Docker"),
        ({"podman": "false"}, "start Podman"),
    ],
    ids=["only Podman", "alias", "both", "Docker stopped", "Podman stopped"],
)
def test_user_podman_is_chosen_unless_docker_is_installed(
    scripts: dict[str, str], outcome: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    for name, script in scripts.items():
        (tmp_path / name).write_text(f"#!/bin/sh\n{script}\n")
        (tmp_path / name).chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.setattr(os, "geteuid", lambda: 1000)
    monkeypatch.setattr(engine, "podman_compose_command", lambda _: ())
    if outcome in scripts:
        assert engine.find_engine(Checkout(tmp_path)).engine == outcome
    else:
        with pytest.raises(CliError, match=outcome):
            engine.find_engine(Checkout(tmp_path))


@pytest.mark.parametrize(("value", "passed"), [("600", "600"), ("60s", ""), ("0", ""), ("-1", "")])
def test_invalid_model_timeout_warns_and_does_not_reach_compose(
    value: str, passed: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    (tmp_path / "docker").write_text('#!/bin/sh\necho "$MODEL_TIMEOUT_SECONDS"\n')
    (tmp_path / "docker").chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.setenv("MODEL_TIMEOUT_SECONDS", value)
    assert engine.find_engine(Checkout(tmp_path)).read("down").strip() == passed
    assert ("must be a positive number" in capsys.readouterr().err) == (value != passed)
