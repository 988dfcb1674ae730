"""Forwards a local port to a Service or a pod."""

import re
import subprocess
import threading
from collections.abc import Iterator
from contextlib import AbstractContextManager, contextmanager
from typing import IO

from eco2._cli.findings import quote_message
from eco2._engine.kubectl import ClusterClient, ClusterError, Object, name_of, namespace_of

_SECONDS = 60
_FORWARDING_LINE = re.compile(r"Forwarding from (127\.0\.0\.1:\d+) ")


def forward_port(cluster: ClusterClient, service: Object) -> AbstractContextManager[str]:
    return _forward(cluster, "service", service, service["spec"]["ports"][0]["port"])


def forward_pod_port(cluster: ClusterClient, pod: Object, port: int) -> AbstractContextManager[str]:
    return _forward(cluster, "pod", pod, port)


@contextmanager
def _forward(cluster: ClusterClient, kind: str, obj: Object, port: int) -> Iterator[str]:
    """Yields the local HOST:PORT, which stays open until the block exits. Raises ``ClusterError``."""
    target = (f"--namespace={namespace_of(obj)}", f"{kind}/{name_of(obj)}")
    with cluster.command() as kubectl:
        command = [*kubectl, "port-forward", "--address=127.0.0.1", *target]
        child = subprocess.Popen(
            [*command, f":{port}"], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, encoding="utf-8", errors="replace"
        )
        try:
            assert child.stdout is not None
            yield _read_forwarded_address(child.stdout)
        finally:
            child.kill()
            child.wait()


def _read_forwarded_address(output: IO[str]) -> str:
    lines: list[str] = []
    settled = threading.Event()

    def read_output() -> None:
        """Reads all output, because kubectl prints a line for each connection and would block on a full pipe."""
        with output:
            for line in output:
                if not settled.is_set():
                    lines.append(line)
                if _FORWARDING_LINE.match(line):
                    settled.set()
        settled.set()

    threading.Thread(target=read_output, daemon=True).start()
    settled.wait(_SECONDS)
    last = lines[-1] if lines else f"nothing within {_SECONDS} s"
    if match := _FORWARDING_LINE.match(last):
        return match[1]
    raise ClusterError(f"kubectl port-forward says: {quote_message(last)}")
