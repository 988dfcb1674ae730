"""What the components of one running Pulumi program know about each other."""

import asyncio
import time
from contextvars import ContextVar
from dataclasses import dataclass, field
from typing import Any

import pulumi
from pulumi.runtime.mocks import MockMonitor
from pulumi.runtime.settings import get_monitor


@dataclass(frozen=True)
class InstalledOperators:
    """Operators that one component has declared, and that the others on its cluster use."""

    installer: str
    settings: object
    resources: list[pulumi.Resource]


@dataclass
class Program:
    engine: object
    operators: dict[tuple[str, pulumi.ProviderResource | None], InstalledOperators] = field(default_factory=dict)
    """The operators, by their namespace and provider."""
    type_paths: dict[pulumi.Resource | None, str] = field(default_factory=dict)
    """The types of each component and its parents. A child's name must be unique among those with the same path."""
    names: set[tuple[str, str]] = field(default_factory=set)
    """The names and aliases in use, each with its parent's type path."""
    secrets: list[object] = field(default_factory=list, repr=False)
    """The values of the secret arguments, which errors must omit."""
    errors: set[str] = field(default_factory=set)
    """The errors and warnings that have been logged. An Output passes its error on to all of its consumers."""
    initial_state: object = field(default=None, repr=False)
    """The resources in the stack's state, once a component has asked for them."""
    addresses: set[tuple[str, object, object]] = field(default_factory=set)
    """The kind, namespace and name of each Kubernetes object that the live checks have seen."""
    replaced_images: dict[str, str] | None = None
    """The images in the stack's file that a release has replaced, by key, once they have been looked up."""
    topology_registry: object = None
    """What the ``Vhost`` components have declared."""
    unprotected: object = None
    """What the setting ``eco2:unprotect`` has selected."""
    routing_check: object = None
    """The routes that the program has declared."""
    load_balancers: dict[object, object] = field(default_factory=dict)
    """The load balancers of brokers, by their provider, namespace and broker."""


_current: ContextVar[Program] = ContextVar("program")
"""Each deployment and each ``pulumi.runtime.test`` runs in a context of its own, so nothing outlives it."""


def current_program() -> Program:
    engine = (get_monitor(), pulumi.runtime.get_root_resource())
    program = _current.get(None)
    if program is None or program.engine != engine:
        _current.set(program := Program(engine))
    return program


def has_engine() -> bool:
    """Returns False in unit tests, which use Pulumi's mocks."""
    return get_monitor() is not None and not isinstance(get_monitor(), MockMonitor)


class ProgramProgress:
    """Tells whether the calling program can still declare resources.

    Pulumi runs other tasks while a program waits for a blocking call, or while an asynchronous program awaits.
    """

    def __init__(self) -> None:
        try:
            self._task: asyncio.Task[Any] | None = asyncio.current_task()
        except RuntimeError:
            self._task = None  # Under Pulumi's mocks, a program can run before the event loop does.

    @property
    def is_blocked(self) -> bool:
        return self._task is not None and getattr(self._task.get_coro(), "cr_running", False)

    @property
    def is_unfinished(self) -> bool:
        return self.is_blocked or not getattr(pulumi.runtime.get_root_resource(), "_outputs_registered", True)

    async def wait_for_end(self, seconds: float) -> None:
        """Gives up on an asynchronous program after ``seconds``, because it may be waiting for the caller."""
        deadline = time.monotonic() + seconds
        while self.is_blocked or (self.is_unfinished and time.monotonic() < deadline):
            await asyncio.sleep(0.01)
