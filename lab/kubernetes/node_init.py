"""A node's init process. It starts the node's programs, restarts those that exit, and reaps orphans.

It is PID 1 in the node's PID namespace. When it exits for any reason, the kernel kills every process in the node,
including containers and their shims. No process has to be stopped individually, and none can be left behind.

Run it as ``python -m lab.kubernetes.node_init SPEC``. See ``node.py``.
"""

import os
import signal
import sys
import time
from pathlib import Path

from eco2._base.console import say
from eco2._base.processes import run
from lab.kubernetes import cgroups
from lab.kubernetes.node import BOOT_SECONDS, NodeSpec, NodeState, NodeStatus
from lab.kubernetes.process import ExitedError, NotReadyError, RunningProcess

_TRIES = 5
"""The maximum number of attempts to start a program while the node boots. The kubelet exits if containerd is listening
but has not loaded its containers yet, which happens briefly when a killed node restarts."""
_RESTART_DELAY_SECONDS = 1.0
_POLL_SECONDS = 0.05
_NETWORK_SETTINGS = {
    "ipv4/ip_forward": "1",
    "bridge/bridge-nf-call-iptables": "1",
    # Send an ICMP error for every connection that a NetworkPolicy rejects, not only for the first few per second.
    "ipv4/icmp_ratelimit": "0",
}


class Supervisor:
    """Starts the programs of one node and keeps them running."""

    def __init__(self, spec: NodeSpec) -> None:
        self._spec = spec
        self._running = [
            RunningProcess(process, spec.log / f"{spec.name}-{process.name}.log", spec.authority)
            for process in spec.processes
        ]

    def start(self) -> None:
        """Start all programs and wait until they are ready. Raises ``ExitedError`` or ``NotReadyError``.

        A failure needs no cleanup, because the programs are killed when this process exits.
        """
        deadline = time.monotonic() + BOOT_SECONDS
        while waiting := [program for program in self._running if not program.ready]:
            if time.monotonic() > deadline:
                raise waiting[0].timeout_error(BOOT_SECONDS)
            for program in waiting:
                program.start_if_ready()
            for ended in self._reap_children():
                if any(program.pid is None and program.starts >= _TRIES for program in self._running):
                    raise ended
                say(str(ended))
                time.sleep(_RESTART_DELAY_SECONDS)
            time.sleep(_POLL_SECONDS)

    def supervise_processes(self) -> None:
        """Restart programs that exit. Never returns."""
        if sys.platform != "linux":
            raise NotImplementedError("nodes run only on Linux")
        signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGCHLD])
        while True:
            signal.sigtimedwait([signal.SIGCHLD], _RESTART_DELAY_SECONDS)
            for ended in self._reap_children():
                say(str(ended))
                self._write_status()
                time.sleep(_RESTART_DELAY_SECONDS)
            for program in self._running:
                if not program.ready:
                    program.start_if_ready()

    def _write_status(self) -> None:
        restarted = {
            program.process.name: program.starts
            for program in self._running
            if program.starts > 1 or program.pid is None
        }
        NodeStatus(NodeState.UP, f"ended and started again: {', '.join(restarted)}").write(self._spec.status)

    def _reap_children(self) -> list[ExitedError]:
        ended: list[ExitedError] = []
        while True:
            try:
                pid, status = os.waitpid(-1, os.WNOHANG)
            except ChildProcessError:
                return ended
            if pid == 0:
                return ended
            ended += [program.record_exit(status) for program in self._running if program.pid == pid]


def prepare_node(spec: NodeSpec) -> None:
    """Join the node's cgroup, mount its private directories, and apply its network sysctls."""
    cgroups.join_node_cgroup(spec.name)
    for target, source in spec.private_directories.items():
        run(["mount", "--bind", source, target])
    for name, value in _NETWORK_SETTINGS.items():
        (Path("/proc/sys/net") / name).write_text(value)


def main(spec_file: str) -> int:
    """Run the node. Returns only if the node fails to start."""
    spec = NodeSpec.read(Path(spec_file))
    try:
        prepare_node(spec)
        supervisor = Supervisor(spec)
        supervisor.start()
    except (ExitedError, NotReadyError) as error:
        NodeStatus(NodeState.FAILED, str(error)).write(spec.status)
        return 1
    except Exception as error:
        NodeStatus(NodeState.FAILED, f"{type(error).__name__}: {error}").write(spec.status)
        raise
    NodeStatus(NodeState.UP, "").write(spec.status)
    supervisor.supervise_processes()
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1]))
