import os
from pathlib import Path

import pytest

from lab import records
from lab.records import LabRecord, ProcessIdentity, parse_stat
from tests.common.platforms import linux_only

STAT = "4711 (odd) name (x)) S 1 4711 4711 0 -1 4194304 0 0 0 0 0 0 0 0 20 0 1 0 987654 0 0 18446744073709551615\n"


@pytest.fixture
def run_dir(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setattr(records, "RUN", tmp_path / "run")
    return tmp_path / "run"


def test_stat_parser_handles_parentheses_in_name() -> None:
    assert parse_stat(STAT) == (ProcessIdentity(4711, 987654), "S")


@pytest.mark.parametrize("text", ["", "4711 (kubelet", "4711 (kubelet) S 1 2"])
def test_truncated_stat_is_rejected(text: str) -> None:
    with pytest.raises(ValueError, match="not a line"):
        parse_stat(text)


@linux_only
def test_process_identity_includes_start_time() -> None:
    identity = parse_stat(Path("/proc/self/stat").read_text())[0]
    assert identity.pid == os.getpid()
    assert identity.is_alive()
    assert not ProcessIdentity(identity.pid, identity.started + 1).is_alive(), "a reused process ID counts as alive"


def test_missing_identity_file_returns_none(tmp_path: Path) -> None:
    assert ProcessIdentity.from_file(tmp_path / "missing") is None


def test_record_round_trips(run_dir: Path) -> None:
    record = LabRecord(
        checkout="/somewhere",
        stack="dev",
        namespaces=("eco2-n0",),
        links=("eco2-br",),
        nodes=("control",),
        directories=("/var/lib/kubelet",),
        settings={"kernel/panic": "1"},
    )
    record.save()
    assert LabRecord.load() == record


def test_without_a_lab_there_is_no_record(run_dir: Path) -> None:
    assert LabRecord.load() is None


def test_node_that_never_started_is_not_alive(run_dir: Path) -> None:
    assert LabRecord(checkout="/x", stack="dev", nodes=("control",)).node_processes() == {}


def test_content_hash_is_set_only_after_start() -> None:
    record = LabRecord(checkout="/x", stack="dev")
    assert not record.content, "the record is not empty"
    assert record.as_fully_started("abc").content == "abc"
