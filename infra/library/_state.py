"""Reads the running stack's own state through the engine."""

from collections.abc import Callable
from typing import Any

import grpc
import pulumi
from pulumi.runtime.proto import resource_pb2
from pulumi.runtime.settings import get_monitor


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
