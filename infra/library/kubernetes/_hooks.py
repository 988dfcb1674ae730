"""Compares a resource's inputs with those of the last update, which only Pulumi's engine knows."""

from collections.abc import Callable, Mapping
from typing import Any

import pulumi
from pulumi.runtime.mocks import MockMonitor
from pulumi.runtime.settings import get_monitor

Inputs = Mapping[str, Any]


def before_update(name: str, check: Callable[[Inputs, Inputs], None]) -> pulumi.ResourceHookBinding | None:
    """Runs ``check`` on the old and new inputs before an update or preview. Returns None under Pulumi's mocks.

    ``check`` rejects the update by raising an error.
    """
    if isinstance(get_monitor(), MockMonitor):
        return None

    def call(update: pulumi.ResourceHookArgs) -> None:
        check(update.old_inputs or {}, update.new_inputs or {})

    hook = pulumi.ResourceHook(name, call, pulumi.ResourceHookOptions(on_dry_run=True))
    return pulumi.ResourceHookBinding(before_update=[hook])
