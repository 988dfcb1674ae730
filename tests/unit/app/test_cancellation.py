"""Tests which scans the command cancels, and what it prints."""

from unittest.mock import create_autospec

import pytest
from redis import RedisError

from app import cancellation
from app.state.ending import EndingStore, UnfinishedScan

USERS = {"a": "jun", "b": "minji", "c": "minji"}


@pytest.fixture
def store(environment, monkeypatch):
    store = create_autospec(EndingStore, instance=True)
    store.list_unfinished.return_value = [UnfinishedScan(*scan, False, False) for scan in USERS.items()]
    monkeypatch.setattr(cancellation, "EndingStore", lambda *_, **__: store)
    return store


@pytest.mark.parametrize(
    ("typed", "cancelled"),
    [("--all", ""), ("--user minji", ""), ("--all --yes", "abc"), ("--user minji --yes", "bc"), ("--user= --yes", "")],
)
def test_only_selected_scans_are_cancelled_and_only_with_yes(store, typed, cancelled):
    task_ids = []
    store.cancel_each.side_effect = lambda selected: task_ids.extend(selected) or task_ids
    assert cancellation.main(typed.split()) == 0
    assert task_ids == list(cancelled)


def test_dry_run_names_the_busiest_user_first(store, capsys):
    cancellation.main(["--all"])
    assert capsys.readouterr().out.split()[:7] == ["2", "minji", "1", "jun", "would", "cancel", "3"]


def test_scan_that_has_ended_meanwhile_is_not_counted(store, capsys):
    store.cancel_each.return_value = ["a"]
    cancellation.main(["--all", "--yes"])
    assert capsys.readouterr().out.endswith("cancelled 1 scan\n")


@pytest.mark.parametrize("typed", ["--yes", "--all --user minji --yes"])
def test_command_needs_exactly_one_selection(store, typed):
    with pytest.raises(SystemExit, match="2"):
        cancellation.main(typed.split())


def test_redis_outage_asks_for_another_run(store, capsys):
    store.cancel_each.side_effect = RedisError
    assert cancellation.main(["--all", "--yes"]) == 1
    assert "run it again" in capsys.readouterr().err
