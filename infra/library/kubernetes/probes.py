"""HTTP, TCP and shell probes for containers."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

import pulumi
from pulumi_kubernetes.core import v1 as core


@dataclass(frozen=True, kw_only=True)
class Port:
    name: str
    number: pulumi.Input[int]


METRICS = Port(name="metrics", number=9000)
"""The port for health endpoints and metrics in processes that serve no other HTTP."""


def by_http(
    path: pulumi.Input[str],
    port: str | int,
    *,
    every: int,
    failures: int,
    headers: Mapping[str, pulumi.Input[str]] | None = None,
) -> core.ProbeArgs:
    sent = [core.HTTPHeaderArgs(name=name, value=value) for name, value in (headers or {}).items()]
    return _build_probe(
        every, failures, http_get=core.HTTPGetActionArgs(path=path, port=port, http_headers=sent or None)
    )


def by_connection(port: str | int, *, every: int, failures: int | None = None) -> core.ProbeArgs:
    return _build_probe(every, failures, tcp_socket=core.TCPSocketActionArgs(port=port))


def by_script(script: str, *, every: int, failures: int) -> core.ProbeArgs:
    """Returns a probe that runs a shell script. Its timeout includes the start of a process, which can take seconds.

    End the script with ``exec`` if you can. After a timeout, the container's first process inherits the shell's
    children.
    """
    return _build_probe(every, failures, timeout=10, exec_=core.ExecActionArgs(command=["sh", "-c", script]))


def _build_probe(every: int, failures: int | None, timeout: int = 3, **action: Any) -> core.ProbeArgs:
    """Returns a probe that runs every ``every`` seconds. The default timeout of 1 s is too short for a busy node."""
    return core.ProbeArgs(period_seconds=every, failure_threshold=failures, timeout_seconds=timeout, **action)
