"""Records a program as the update of a deployed stack, so that its guards run. tests/preview uses the real engine."""

import asyncio
import json
from collections.abc import Callable, Mapping
from contextlib import ExitStack
from dataclasses import dataclass, field
from functools import partial
from subprocess import CompletedProcess
from typing import Any
from unittest.mock import patch

import grpc
import pulumi
from pulumi.runtime.proto import resource_pb2

from tests.common.recording import RecordedResource, Recording, RecordingMonitor, record

_PROVIDER = "pulumi:providers:kubernetes"
_NEED_AN_ENGINE = ("engine.state", "engine.renames", "kubernetes.hooks", "rabbitmq.deployed")
"""The checks of a live cluster stay disabled."""


@dataclass
class Update:
    deployed: Recording = field(default_factory=Recording)
    is_preview: bool = False
    exported: Mapping[str, Any] | None = field(default_factory=dict)
    """Further options that `pulumi stack export` shows for each resource. With None, the command fails."""
    old_urns: dict[str, str] = field(default_factory=dict)
    """The deployed resource that each registered one continues."""
    hooks: dict[str, pulumi.ResourceHook] = field(default_factory=dict)
    hook_names: dict[str, list[str]] = field(default_factory=dict)

    def run(self, program: Callable[[], object]) -> Recording:
        """Runs the program, and then the hooks of the resources whose inputs have changed."""
        with ExitStack() as patches:
            for target, replacement in {
                **{f"infra.library.{module}.has_engine": lambda: True for module in _NEED_AN_ENGINE},
                "pulumi.resource_hooks.register_resource_hook": self._register_hook,
                "pulumi.runtime.is_dry_run": lambda: self.is_preview,
                "subprocess.run": self._export,
            }.items():
                patches.enter_context(patch(target, replacement))
            recording = record(program, create_monitor=partial(_UpdateMonitor, self))
        asyncio.run(self._run_hooks(recording))
        return recording

    @property
    def deleted(self) -> list[RecordedResource]:
        """The Kubernetes objects that the update deletes."""
        dropped = (resource for resource in self.deployed.resources if resource.urn not in self.old_urns.values())
        return [resource for resource in dropped if resource.metadata and not resource.retained]

    def _register_hook(self, hook: pulumi.ResourceHook) -> asyncio.Future[None]:
        assert hook.name not in self.hooks, "the engine accepts a hook's name only once"
        self.hooks[hook.name] = hook
        return asyncio.ensure_future(asyncio.sleep(0))

    async def _run_hooks(self, recording: Recording) -> None:
        for urn, old_urn in self.old_urns.items():
            old, new = _as_sent(self.deployed.by_urn[old_urn].inputs), _as_sent(recording.by_urn[urn].inputs)
            for hook in map(self.hooks.get, self.hook_names[urn]):
                if old != new and (hook.opts.on_dry_run or not self.is_preview):
                    await hook(pulumi.ResourceHookArgs(urn, "", "", "", new_inputs=new, old_inputs=old))

    def _export(self, command: list[str], **_: object) -> CompletedProcess[str]:
        assert command[:3] == ["pulumi", "stack", "export"]
        if self.exported is None:
            raise FileNotFoundError("pulumi")
        resources = [
            {"urn": old.urn, "parent": old.parent, "retainOnDelete": old.retained, **self.exported}
            for old in self.deployed.resources
        ]
        return CompletedProcess(command, 0, json.dumps({"deployment": {"resources": resources}}))


def _as_sent(inputs: Mapping[str, Any]) -> dict[str, Any]:
    """The engine sends every number as a float."""
    return json.loads(json.dumps(inputs), parse_int=float)


class _UpdateMonitor(RecordingMonitor):
    def __init__(self, update: Update, *arguments: Any) -> None:
        super().__init__(*arguments)
        self.update = update

    def make_urn(self, parent: str, type_: str, name: str) -> str:
        """Includes the types of all parents, as the engine does."""
        parents = "" if not parent or "::pulumi:pulumi:Stack::" in parent else f"{parent.split('::')[2]}$"
        return super().make_urn("", parents + type_, name)

    def RegisterResource(self, request: Any) -> Any:
        response = super().RegisterResource(request)
        urns = [response.urn, *(alias.urn for alias in request.aliases)]
        if old_urn := next((urn for urn in urns if urn in self.update.deployed.by_urn), None):
            assert old_urn not in self.update.old_urns.values(), f"two resources continue {old_urn}"
            self.update.old_urns[response.urn] = old_urn
            self.update.hook_names[response.urn] = list(request.hooks.before_update)
        return response

    def Invoke(self, request: Any) -> Any:
        response = resource_pb2.ResourceInvokeResponse()
        if request.tok == "pulumi:pulumi:readStackResourceOutputs":
            getattr(response, "return")["outputs"] = {
                f"urn:pulumi:dev::eco2::{_PROVIDER}::default": {"type": _PROVIDER},
                **{old.urn: {"type": old.type, "outputs": old.inputs} for old in self.update.deployed.resources},
            }
        elif request.args["urn"] not in self.recording.by_urn:
            raise grpc.RpcError
        return response


def deploy(program: Callable[[], object]) -> Recording:
    return Update().run(program)


def preview_change(before: Callable[[], object], after: Callable[[], object]) -> Recording:
    return Update(deploy(before), is_preview=True).run(after)
