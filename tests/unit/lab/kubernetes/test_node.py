from pathlib import Path

from lab.kubernetes.node import NodeSpec, NodeState, NodeStatus
from lab.kubernetes.process import RunningProcess
from tests.common.lab.node import SPEC


def test_node_spec_round_trips(tmp_path: Path) -> None:
    SPEC.write(tmp_path / "spec.json")
    assert NodeSpec.read(tmp_path / "spec.json") == SPEC


def test_missing_status_means_starting(tmp_path: Path) -> None:
    assert NodeStatus.read(tmp_path / "missing").state is NodeState.STARTING


def test_node_status_round_trips(tmp_path: Path) -> None:
    status = NodeStatus(NodeState.FAILED, "etcd exited")
    status.write(tmp_path / "status.json")
    assert NodeStatus.read(tmp_path / "status.json") == status


def running(tmp_path: Path) -> RunningProcess:
    log = tmp_path / "etcd.log"
    log.write_text("first line\nbind: address already in use\n")
    return RunningProcess(SPEC.processes[0], log, Path("/pki/ca.crt"))


def test_exit_error_has_code_and_log_tail(tmp_path: Path) -> None:
    error = str(running(tmp_path).record_exit(1 << 8))
    assert error.startswith("etcd exited with code 1:")
    assert "address already in use" in error


def test_killed_program_error_names_signal(tmp_path: Path) -> None:
    assert str(running(tmp_path).record_exit(9)).startswith("etcd was ended by signal 9:")


def test_startup_timeout_names_awaited_endpoint(tmp_path: Path) -> None:
    error = str(running(tmp_path).timeout_error(90))
    assert error.startswith("etcd is not started after 90 s; awaited http://a, last seen: nothing yet")
