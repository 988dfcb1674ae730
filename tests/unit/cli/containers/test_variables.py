"""Tests that the passwords in .env are generated once, and survive the user's other edits."""

from pathlib import Path

import pytest

from eco2._base.errors import CliError
from eco2._cli.containers import variables

COMPOSE = "a: ${REDIS_PASSWORD:?run}\nb: ${REDIS_PASSWORD}\nc: ${RABBITMQ_PASSWORD_SCAN_API}\nd: ${API_PORT:-8000}\n"


@pytest.fixture
def compose_file(tmp_path: Path) -> Path:
    file = tmp_path / "compose.yaml"
    file.write_text(COMPOSE)
    return file


def test_passwords_are_generated_once(tmp_path: Path, compose_file: Path) -> None:
    file = tmp_path / ".env"
    first = variables.ensure_passwords(file, compose_file)
    assert set(first) == {"REDIS_PASSWORD", "RABBITMQ_PASSWORD_SCAN_API"}
    assert len({*first.values()}) == 2
    assert all(len(value) == 32 for value in first.values())
    assert variables.ensure_passwords(file, compose_file) == first
    assert file.stat().st_mode & 0o077 == 0, "the passwords are readable by other users"


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig"])
@pytest.mark.parametrize("end", ["\n", "\r\n"])
def test_user_edits_are_preserved(encoding: str, end: str, tmp_path: Path, compose_file: Path) -> None:
    file = tmp_path / ".env"
    user_lines = ["# 내 설정", "export API_PORT = 9000", "REDIS_PASSWORD='my own'", "RABBITMQ_PASSWORD_SCAN_API="]
    file.write_bytes(end.join(user_lines).encode(encoding))
    values = variables.ensure_passwords(file, compose_file)
    assert (values["API_PORT"], values["REDIS_PASSWORD"]) == ("9000", "my own")
    assert values["RABBITMQ_PASSWORD_SCAN_API"], "the empty password was not replaced"
    assert file.read_text().splitlines()[:4] == user_lines


def test_non_utf8_env_file_is_rejected(tmp_path: Path, compose_file: Path) -> None:
    file = tmp_path / ".env"
    file.write_text("API_PORT=9000", encoding="utf-16")
    before = file.read_bytes()
    with pytest.raises(CliError, match="UTF-8"):
        variables.ensure_passwords(file, compose_file)
    assert file.read_bytes() == before


def test_port_precedence_is_environment_then_file_then_compose(
    compose_file: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.delenv("API_PORT", raising=False)
    assert variables.get_published_ports({}, compose_file) == {"API_PORT": 8000}
    assert variables.get_published_ports({"API_PORT": "9000"}, compose_file) == {"API_PORT": 9000}
    monkeypatch.setenv("API_PORT", "9001")
    assert variables.get_published_ports({"API_PORT": "9000"}, compose_file) == {"API_PORT": 9001}


@pytest.mark.parametrize("wrong", ["abc", "0", "65536", "-1", "８０００", "80 00"])
def test_invalid_port_is_rejected(wrong: str, compose_file: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("API_PORT", wrong)
    with pytest.raises(CliError, match="API_PORT"):
        variables.get_published_ports({}, compose_file)


def test_kafka_profile_follows_event_bus(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    file = tmp_path / ".env"
    monkeypatch.delenv("EVENT_BUS", raising=False)
    assert variables.get_enabled_profiles(file) == ()
    file.write_text("EVENT_BUS=kafka\n")
    assert variables.get_enabled_profiles(file) == ("kafka",)
    monkeypatch.setenv("EVENT_BUS", "rabbitmq")
    assert variables.get_enabled_profiles(file) == ()
    monkeypatch.setenv("EVENT_BUS", "nats")
    with pytest.raises(CliError, match="rabbitmq or kafka"):
        variables.get_enabled_profiles(file)


@pytest.mark.parametrize(
    ("lines", "profiles"),
    [
        ("AUTH_ISSUER=me", ("authz",)),
        ("AUTH_ISSUER=me\nEVENT_BUS=kafka", ("authz", "kafka")),
        ("COMPOSE_PROFILES=authz\nEVENT_BUS=kafka", ("authz", "kafka")),
        ("AUTH_ISSUER=", ()),
    ],
)
def test_issuer_starts_authz_with_either_bus(tmp_path: Path, lines: str, profiles: tuple[str, ...]) -> None:
    (tmp_path / ".env").write_text(lines)
    assert variables.get_enabled_profiles(tmp_path / ".env") == profiles


@pytest.mark.parametrize(
    ("lines", "model"),
    [("", "builtin"), ("MODEL=stand-in", "stand-in"), ("MODEL=builtin\nMODEL_BASE_URL=http://mine/v1", "stand-in")],
)
def test_model_defaults_to_builtin(tmp_path: Path, lines: str, model: str) -> None:
    (tmp_path / ".env").write_text(lines)
    assert variables.get_selected_model(tmp_path / ".env") == model


def test_unknown_model_is_refused(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("MODEL", "gpt-5.2")
    with pytest.raises(CliError, match=r"builtin or stand-in.*MODEL_BASE_URL"):
        variables.get_selected_model(tmp_path / ".env")
