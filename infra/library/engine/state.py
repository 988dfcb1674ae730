"""Reads the running stack's own state, and follows the progress of its update."""

import asyncio
import json
import os
import subprocess
from collections.abc import Callable, Coroutine
from concurrent.futures import ThreadPoolExecutor, wait
from contextvars import copy_context
from typing import Any

import grpc
import pulumi
from google.protobuf.json_format import MessageToDict
from pulumi.runtime.proto import resource_pb2
from pulumi.runtime.rpc import unwrap_rpc_secret
from pulumi.runtime.settings import get_monitor

from .program import current_program, has_engine

_BLOCKING_SECONDS = 5
_CLI_SECONDS = 60
_THREADS = ThreadPoolExecutor(thread_name_prefix="state")
"""The event loop's own threads can all be busy with registrations."""


class UnreadableStack(Exception):
    """The CLI is missing or cannot read the stack, as can happen with the Automation API."""


async def read_state() -> Any:
    """Returns the result of ``create_state_reader``. Raises ``grpc.RpcError``."""
    return await asyncio.wrap_future(_THREADS.submit(create_state_reader()))


def read_initial_state() -> Any:
    """Like ``read_state``, but blocks, and reads only once in a program. Raises ``grpc.RpcError``."""
    program = current_program()
    if program.initial_state is None:
        state = _THREADS.submit(create_state_reader())
        # Block first, because ``name_child`` expects no Output to resolve before all components are declared.
        # An engine whose workers all wait for hooks answers only while the event loop runs.
        if wait([state], _BLOCKING_SECONDS).not_done:
            # The SDK has no public way to run its loop here. Only this rare case depends on the private one.
            from pulumi.runtime.sync_await import _sync_await

            _sync_await(asyncio.wrap_future(state))
        program.initial_state = state.result()
    return program.initial_state


def decode_outputs(resource: Any) -> dict[str, Any]:
    """Returns the outputs of a resource in the state, with its secrets in plain text."""
    return dict(_unwrap(MessageToDict(resource["outputs"])))


def _unwrap(value: Any) -> Any:
    value = unwrap_rpc_secret(value)
    return {key: _unwrap(item) for key, item in value.items()} if isinstance(value, dict) else value


async def is_registered(urn: str) -> bool:
    """Returns whether the running program has registered or read the resource so far."""
    monitor: Any = get_monitor()
    request = resource_pb2.ResourceInvokeRequest(tok="pulumi:pulumi:getResource")
    request.args["urn"] = urn
    try:
        await asyncio.wrap_future(_THREADS.submit(monitor.Invoke, request))
    except grpc.RpcError:
        return False
    return True


def run_before_deletions(check: Callable[[], Coroutine[Any, Any, None]]) -> None:
    """Runs a check after the program's last resource and Output. If it raises an error, Pulumi deletes nothing.

    The SDK has no callback for this moment, so this wraps the call by which another thread tells the engine.
    """
    if not has_engine():
        return
    monitor: Any = get_monitor()
    announce_end, loop, context = monitor.SignalAndWaitForShutdown, asyncio.get_running_loop(), copy_context()

    def check_and_announce(*arguments: Any, **keywords: Any) -> Any:
        context.run(asyncio.run_coroutine_threadsafe, check(), loop).result()
        return announce_end(*arguments, **keywords)

    monitor.SignalAndWaitForShutdown = check_and_announce


def saves_each_step() -> bool:
    """Returns whether the state already shows the steps that the running update has finished."""
    return os.environ.get("PULUMI_SKIP_CHECKPOINTS", "").lower() not in ("1", "true")


async def export_resources() -> dict[str, Any] | None:
    """Returns the result of ``read_resources``, without blocking."""
    return await asyncio.wrap_future(_THREADS.submit(copy_context().run, read_resources))


def read_resources() -> dict[str, Any] | None:
    """Returns the resources by URN, with the options that the engine does not tell a program. Secrets stay encrypted.

    The result is None if the CLI cannot read the stack.
    """
    try:
        resources = read_stack("export").get("deployment", {}).get("resources", ())
    except UnreadableStack:
        return None
    return {resource["urn"]: resource for resource in resources if not resource.get("delete")}


def read_stack(*arguments: str) -> Any:
    """Returns the JSON output of a `pulumi stack` command. Raises ``UnreadableStack``."""
    command = ["pulumi", "stack", *arguments, "--non-interactive", f"--stack={qualify_stack_name()}"]
    environment = {**os.environ, "PULUMI_SKIP_UPDATE_CHECK": "true"}
    try:
        done = subprocess.run(command, env=environment, capture_output=True, timeout=_CLI_SECONDS, check=True)
        return json.loads(done.stdout)
    except (OSError, subprocess.SubprocessError, ValueError) as error:
        raise UnreadableStack from error


def create_state_reader() -> Callable[[], Any]:
    """Returns a blocking function for any thread, which raises ``grpc.RpcError``.

    Its result is a protobuf Struct with each resource's ``type`` and ``outputs``, by URN.
    """
    monitor, stack = get_monitor(), qualify_stack_name()
    return lambda: _read_resources(monitor, stack)


def qualify_stack_name() -> str:
    """A backend without organizations may not accept the full name."""
    organization, stack = pulumi.get_organization(), pulumi.get_stack()
    return stack if organization == "organization" else f"{organization}/{pulumi.get_project()}/{stack}"


def _read_resources(monitor: Any, stack: str) -> Any:
    """``pulumi.runtime.invoke`` would also look up every resource that an output refers to, and fail for some."""
    request = resource_pb2.ResourceInvokeRequest(tok="pulumi:pulumi:readStackResourceOutputs")
    request.args["stackName"] = stack
    try:
        response = monitor.Invoke(request)
    except grpc.RpcError:
        # A file backend can fail to read a state that the update is just writing.
        response = monitor.Invoke(request)
    return getattr(response, "return")["outputs"]
