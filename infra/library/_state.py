"""Reads the running stack's own state through the engine."""

import asyncio
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import grpc
import pulumi
from google.protobuf.json_format import MessageToDict
from pulumi.runtime.proto import resource_pb2
from pulumi.runtime.rpc import unwrap_rpc_secret
from pulumi.runtime.settings import get_monitor

_THREADS = ThreadPoolExecutor(thread_name_prefix="state")
"""The event loop's own threads can all be busy with registrations."""


async def read_state() -> Any:
    """Returns the result of ``create_state_reader``. Raises ``grpc.RpcError``."""
    return await asyncio.wrap_future(_THREADS.submit(create_state_reader()))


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


def create_state_reader() -> Callable[[], Any]:
    """Returns a blocking function for any thread, which raises ``grpc.RpcError``.

    Its result is a protobuf Struct with each resource's ``type`` and ``outputs``, by URN.
    """
    # A backend without organizations may not accept the full name.
    organization = pulumi.get_organization()
    stack = pulumi.get_stack()
    monitor = get_monitor()
    full_name = stack if organization == "organization" else f"{organization}/{pulumi.get_project()}/{stack}"
    return lambda: _read_resources(monitor, full_name)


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
