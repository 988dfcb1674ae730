"""Describes a node from the host's side: its specification, its start and its status."""

import json
import os
import subprocess
import sys
from collections.abc import Mapping
from dataclasses import asdict, dataclass
from enum import StrEnum
from pathlib import Path

from eco2._base.errors import CliError
from eco2._base.processes import last_lines
from lab.kubernetes.network import NAMED_NAMESPACES
from lab.kubernetes.process import Process
from lab.records import WRITE_OWN_STAT, ProcessIdentity, identity_file

BOOT_SECONDS = 300
"""The time limit for starting a node's programs. On a busy machine, the API server alone needs more than a minute."""

_SYSTEM_PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"


class NodeState(StrEnum):
    STARTING = "starting"
    UP = "up"
    FAILED = "failed"


@dataclass(frozen=True)
class NodeStatus:
    """The status that a node's init process reports."""

    state: NodeState
    message: str

    def write(self, file: Path) -> None:
        """Write the status atomically."""
        new = file.with_suffix(".new")
        new.write_text(json.dumps(asdict(self)))
        new.replace(file)

    @classmethod
    def read(cls, file: Path) -> "NodeStatus":
        """Read the latest status. A node that has not reported yet is starting."""
        try:
            values = json.loads(file.read_text())
        except FileNotFoundError:
            return cls(NodeState.STARTING, "")
        return cls(NodeState(values["state"]), values["message"])


@dataclass(frozen=True, kw_only=True)
class NodeSpec:
    """The input of a node's init process."""

    name: str
    namespace: str
    """The network namespace that it runs in."""
    processes: tuple[Process, ...]
    private_directories: Mapping[str, str]
    """Maps each standard directory to the host directory that is mounted on it."""
    search_path: str
    """Directories that come before the system's on the node's PATH."""
    authority: Path
    """The cluster's certificate authority."""
    log: Path
    """Directory of the log files."""
    status: Path
    """The file that holds the node's ``NodeStatus``."""

    def write(self, file: Path) -> None:
        file.write_text(json.dumps(asdict(self), indent=1, default=str))

    @classmethod
    def read(cls, file: Path) -> "NodeSpec":
        values = json.loads(file.read_text())
        for name in ("authority", "log", "status"):
            values[name] = Path(values[name])
        values["processes"] = tuple(
            Process(**{**process, "command": tuple(process["command"]), "needs": tuple(process["needs"])})
            for process in values["processes"]
        )
        return cls(**values)

    def start(self, file: Path, sources: Path) -> None:
        """Write the spec to ``file`` and start the node in the background, detached from the terminal.

        ``sources`` is the checkout's root, from which the node's init process runs.
        """
        self.write(file)
        namespaces = ("--mount", "--pid", "--fork", "--kill-child", "--mount-proc", "--propagation", "slave")
        with self._init_log.open("ab") as log:
            subprocess.Popen(
                [
                    *("sh", "-c", WRITE_OWN_STAT, identity_file(self.name)),
                    *("nsenter", f"--net={NAMED_NAMESPACES / self.namespace}"),
                    *("unshare", *namespaces, sys.executable, "-m", "lab.kubernetes.node_init", file),
                ],
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                cwd=sources,
                env={"PATH": f"{self.search_path}:{_SYSTEM_PATH}", "HOME": os.environ.get("HOME", "/root")},
                start_new_session=True,
            )

    def check_node_state(self) -> NodeState:
        """Return the node's state. Raises ``CliError`` with the node's message if it has failed or exited."""
        status = NodeStatus.read(self.status)
        if status.state is NodeState.FAILED:
            raise CliError(f"node {self.name}: {status.message}")
        identity = ProcessIdentity.from_file(identity_file(self.name))
        if identity is not None and not identity.is_alive():
            wrote = last_lines(self._init_log.read_text(errors="replace"))
            raise CliError(f"node {self.name} ended:\n{wrote}")
        return status.state

    @property
    def _init_log(self) -> Path:
        return self.log / f"{self.name}.log"
