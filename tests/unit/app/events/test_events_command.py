"""Tests the arguments of `python -m app.events`. tests/containers/test_event_store.py tests the replay itself."""

import json

import pytest

from app.events.__main__ import build_parser, main


@pytest.mark.parametrize(
    ("text", "time"),
    [
        ("2026-01-31", "2026-01-31T00:00:00+00:00"),
        ("2026-01-31T09:00", "2026-01-31T09:00:00+00:00"),
        ("2026-01-31T09:00+09:00", "2026-01-31T09:00:00+09:00"),
    ],
)
def test_replay_time_defaults_to_utc(text: str, time: str) -> None:
    args = build_parser().parse_args(["replay", "--from", text, "--consumer", "my"])
    assert args.since.isoformat() == time


@pytest.mark.parametrize(
    "words",
    [
        ["replay", "--from", "yesterday", "--consumer", "my"],
        ["replay", "--from", "2026-01-31", "--consumer", "nobody"],
        ["replay", "--consumer", "my"],
        ["schema", "scan.completed.v0"],
        [],
    ],
)
def test_invalid_arguments_print_usage(words: list[str], capsys: pytest.CaptureFixture[str]) -> None:
    with pytest.raises(SystemExit) as refused:
        main(words)
    assert refused.value.code == 2
    assert "usage: python -m app.events" in capsys.readouterr().err


def test_schema_command_prints_json_schema(capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["schema", "reward.granted.v1"]) == 0
    assert json.loads(capsys.readouterr().out)["properties"]["type"]["const"] == "reward.granted.v1"
