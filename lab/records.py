"""Records in ``/run/eco2-lab`` which parts of the lab exist on this machine, and who owns them.

Each part is recorded before it is created, so that the leftovers of a killed ``up`` can be found. Only recorded parts
are ever removed.
"""

import json
import shutil
from dataclasses import asdict, dataclass, field, replace
from pathlib import Path

from eco2._base.paths import RUN

WRITE_OWN_STAT = 'IFS= read -r stat </proc/self/stat && printf "%s\\n" "$stat" >"$0" && exec "$@"'
"""A shell script that writes its own identity to the file ``$0`` and then executes ``$@``.

The program therefore never runs without being recorded.
"""


@dataclass(frozen=True)
class ProcessIdentity:
    """Identifies a process by its PID and start time, because PIDs are reused."""

    pid: int
    started: int
    """Clock ticks after boot."""

    @classmethod
    def from_file(cls, file: Path) -> "ProcessIdentity | None":
        """Return the process that is recorded in a file, if any."""
        try:
            return parse_stat(file.read_text())[0]
        except (FileNotFoundError, ValueError):
            return None

    def is_alive(self) -> bool:
        """Return whether this process still runs. A zombie does not count."""
        try:
            found, state = parse_stat(Path(f"/proc/{self.pid}/stat").read_text())
        except (FileNotFoundError, ProcessLookupError):
            return False
        return found == self and state not in "ZX"


def parse_stat(text: str) -> tuple[ProcessIdentity, str]:
    """Return the identity and state letter in ``/proc/PID/stat``. Raises ``ValueError`` if it is incomplete."""
    before, bracket, after = text.rpartition(")")
    fields = after.split()
    if not bracket or len(fields) < 20:
        raise ValueError(f"not a line of /proc/PID/stat: {text!r}")
    return ProcessIdentity(int(before.split(" ", 1)[0]), int(fields[19])), fields[0]


@dataclass(frozen=True, kw_only=True)
class LabRecord:
    """Describes the lab on this machine, which may be only partly started."""

    checkout: str
    """The root of the checkout that owns the lab."""
    stack: str
    namespaces: tuple[str, ...] = ()
    """Network namespaces."""
    links: tuple[str, ...] = ()
    """Network interfaces of the machine."""
    nodes: tuple[str, ...] = ()
    directories: tuple[str, ...] = ()
    """Directories that were created for the lab outside its own folders."""
    settings: dict[str, str] = field(default_factory=dict)
    """The previous values of the kernel settings that the lab changed."""
    content: str = ""
    """The hash of the nodes' configuration. It is empty until all nodes run."""

    def save(self) -> None:
        """Write the record atomically."""
        RUN.mkdir(parents=True, exist_ok=True)
        new = RUN / "lab.json.new"
        new.write_text(json.dumps(asdict(self), indent=1))
        new.replace(RUN / "lab.json")

    def as_fully_started(self, content: str) -> "LabRecord":
        """Return a copy that marks the lab as fully started."""
        return replace(self, content=content)

    @classmethod
    def load(cls) -> "LabRecord | None":
        """Return the record of the lab on this machine, if any."""
        try:
            values = json.loads((RUN / "lab.json").read_text())
        except FileNotFoundError:
            return None
        for name in ("namespaces", "links", "nodes", "directories"):
            values[name] = tuple(values[name])
        return cls(**values)

    def node_processes(self) -> dict[str, ProcessIdentity]:
        """Return the init process of every running node."""
        identities = {name: ProcessIdentity.from_file(identity_file(name)) for name in self.nodes}
        return {name: identity for name, identity in identities.items() if identity and identity.is_alive()}

    @staticmethod
    def clear() -> None:
        """Delete the record."""
        shutil.rmtree(RUN, ignore_errors=True)


def run_directory(node: str) -> Path:
    """Return a node's directory for sockets and status files."""
    return RUN / "nodes" / node


def identity_file(node: str) -> Path:
    """Return the file in which a node's init process records its identity."""
    return run_directory(node) / "stat"
