"""Tests that runc gets Podman's configuration unchanged, except for resource limits that it could not raise."""

import json
import subprocess
import sys
from pathlib import Path

import pytest

from eco2._cli.containers import oci_runtime

PROCESS = {"args": ["true"], "rlimits": [{"type": "RLIMIT_NOFILE", "hard": 1048576}], "oomScoreAdj": 0}


@pytest.mark.parametrize(
    ("words", "file", "document"),
    [
        (["create", "--bundle", "{folder}", "id"], "config.json", {"process": PROCESS, "hostname": "x"}),
        (["exec", "--process", "{folder}/process", "id"], "process", PROCESS),
    ],
    ids=["create", "exec"],
)
def test_runtime_strips_resource_limits(
    words: list[str], file: str, document: dict[str, object], tmp_path: Path
) -> None:
    (tmp_path / file).write_text(json.dumps(document))
    arguments = [word.format(folder=tmp_path) for word in words]
    command = [sys.executable, oci_runtime.__file__, "/bin/echo", *arguments]
    result = subprocess.run(command, capture_output=True, text=True, check=True)
    assert result.stdout.split() == arguments, "runc received different arguments"
    left = json.loads((tmp_path / file).read_text())
    assert left.get("process", left) == {"args": ["true"]}
    assert left.get("hostname") == document.get("hostname")


def test_other_runtime_commands_pass_through() -> None:
    assert oci_runtime.find_specification_file(["--log-format=json", "kill", "id", "KILL"]) is None


def test_bridge_keeps_its_mac_address(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    for name, kind in {"podman1": 1, "podman2": 3, "eth0": 1}.items():
        (tmp_path / "net" / name).mkdir(parents=True)
        (tmp_path / "net" / name / "address").write_text("02:00:00:00:00:01\n")
        (tmp_path / "net" / name / "addr_assign_type").write_text(f"{kind}\n")
    calls_file = tmp_path / "said"
    (tmp_path / "ip").write_text(f'#!/bin/sh\necho "$@" >>{calls_file}\n')
    (tmp_path / "ip").chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path), prepend=":")
    oci_runtime.pin_bridge_addresses(tmp_path / "net")
    assert calls_file.read_text() == "link set dev podman1 address 02:00:00:00:00:01\n"
