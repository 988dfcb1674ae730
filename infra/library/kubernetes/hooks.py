"""Compares a resource's inputs with those of the last update, which only Pulumi's engine knows.

Never add a delete hook: plain ``pulumi destroy`` refuses a state that has one.
"""

from collections.abc import Callable, Mapping
from typing import Any
from weakref import WeakKeyDictionary

import pulumi
from pulumi.runtime.rpc import unwrap_rpc_secret
from pulumi.runtime.settings import get_monitor

from ..engine.errors import SettingsError, hide_secrets
from ..engine.program import current_program, has_engine

Inputs = Mapping[str, Any]

_registered: WeakKeyDictionary[Any, dict[str, pulumi.ResourceHook]] = WeakKeyDictionary()
"""The hooks of each running program, by its monitor. The engine accepts a name only once."""


def create_before_update_hook(name: str, check: Callable[[Inputs, Inputs], None]) -> pulumi.ResourceHookBinding | None:
    """Runs ``check`` on the old and new inputs before an update or preview. Returns None under Pulumi's mocks.

    ``check`` rejects the update by raising an error. It sees secrets in plain text, and does not run for a replacement.
    If the resource had no inputs, it gets the old outputs instead. Resources that use the same name share one check.
    """
    if not has_engine():
        return None

    secrets = current_program().secrets

    async def run_check(update: pulumi.ResourceHookArgs) -> None:
        old = await unwrap_secrets(update.old_inputs or update.old_outputs)
        try:
            check(old, await unwrap_secrets(update.new_inputs))
        except SettingsError as error:
            raise SettingsError(hide_secrets(str(error), secrets)) from None

    hooks = _registered.setdefault(get_monitor(), {})
    if name not in hooks:
        hooks[name] = pulumi.ResourceHook(name, run_check, pulumi.ResourceHookOptions(on_dry_run=True))
    return pulumi.ResourceHookBinding(before_update=[hooks[name]])


async def unwrap_secrets(inputs: Inputs | None) -> Inputs:
    """One secret value turns the whole ``spec`` into an Output, or into a wrapper before version 3.204 of the SDK."""
    return {
        key: await value.future(with_unknowns=True) if isinstance(value, pulumi.Output) else unwrap_rpc_secret(value)
        for key, value in (inputs or {}).items()
    }
