"""Tests the catalogue's command with a fake store and broker. tests/containers/test_decisions.py tests the store."""

import json
from collections.abc import Mapping
from typing import Any
from unittest.mock import Mock

import pytest

from app.character.catalogue import __main__ as command
from app.character.catalogue import store
from app.character.catalogue.sync import RELOAD, build_change_message
from tests.common.app.character import row

ACTIVE = row(version=20)
REMOVED = row("char-removed", version=21, deleted=True)
Output = pytest.CaptureFixture[str]


@pytest.fixture(autouse=True)
def fakes(environment: Mapping[str, str], monkeypatch: pytest.MonkeyPatch) -> Mock:
    fakes = Mock()
    fakes.write.return_value = ACTIVE
    monkeypatch.setenv("POSTGRES_HOST", "127.0.0.1")
    monkeypatch.setenv("POSTGRES_PASSWORD", "unused")
    monkeypatch.setattr(store, "load_characters", lambda _: [ACTIVE, REMOVED])
    monkeypatch.setattr(store, "write_character", lambda _, *change, is_new=False: fakes.write(*change, is_new))
    monkeypatch.setattr(command, "_publish_change", lambda _, message: fakes.publish(message))
    return fakes


@pytest.mark.parametrize(
    ("words", "values"),
    [
        ("add --name=a --type=b --dialog=c", {"name": "a", "type_label": "b", "dialog": "c", "match_label": None}),
        ("change --name=a", {"name": "a"}),
        ("change --matches=종이", {"match_label": "종이"}),
        ("change --matches-nothing", {"match_label": None}),
        ("remove", {"deleted": True}),
    ],
)
def test_change_is_stored_and_published(fakes: Mock, words: str, values: dict[str, Any]) -> None:
    assert command.main([*words.split(), "char-paper"]) == 0
    fakes.write.assert_called_once_with("char-paper", values, words.startswith("add"))
    fakes.publish.assert_called_once_with(build_change_message(ACTIVE))


def test_list_shows_removed_characters_only_on_request(capsys: Output) -> None:
    command.main(["list", "--json"])
    assert json.loads(capsys.readouterr().out) == [ACTIVE.model_dump()]
    command.main(["list", "--all"])
    assert "21 removed" in capsys.readouterr().out


def test_reload_notifies_the_pods(fakes: Mock) -> None:
    assert command.main(["reload"]) == 0
    fakes.publish.assert_called_once_with(RELOAD)


def test_empty_change_is_refused(fakes: Mock) -> None:
    assert command.main(["change", "char-paper"]) == 1
    assert not fakes.mock_calls


def test_unpublished_change_is_reported_as_committed(fakes: Mock, capsys: Output) -> None:
    fakes.publish.side_effect = command.NotPublished("no confirm")
    assert command.main(["remove", "char-paper"]) == 1
    assert "committed as version 20" in capsys.readouterr().err


@pytest.mark.parametrize(("code", "name"), [("char_A", "a"), ("char", " "), ("char", "a\nb"), ("char", "a" * 51)])
def test_invalid_code_or_text_is_a_usage_error(code: str, name: str) -> None:
    with pytest.raises(SystemExit, match="2"):
        command.main(["change", code, "--name", name])
