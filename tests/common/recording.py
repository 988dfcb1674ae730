"""Provides a mock Pulumi engine that records the resources that a program registers.

Each recording runs in its own context, so no state leaks into the next test. It ends only after all registrations have
completed, so a test can safely assert that a resource is absent.

This module imports nothing from the project, so that it can also record the programs of earlier releases.
"""

import asyncio
import contextvars
import json
from collections.abc import Callable, Mapping
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from typing import Any
from unittest.mock import patch

import pulumi
from google.protobuf import json_format
from pulumi.runtime.mocks import MockMonitor, MockResourceArgs, Mocks
from pulumi.runtime.proto import resource_pb2

SPECIAL = "4dabf18193072939515e22adb298388d"
SECRET = "1b47061264138c4ac30d75fd1eb44270"
"""The markers that identify a secret in Pulumi's wire format."""
ENCRYPTED = ["eco2:modelApiKey", "eco2:alertWebhookUrl", "eco2:alertSlackUrl"]
ENCRYPTED += ["eco2:backupAccessKeyId", "eco2:backupSecretAccessKey"]
ENCRYPTED += ["eco2:redisPassword", "eco2:postgresPassword", "eco2:webhookSecret"]
"""The keys that the engine would report as set with --secret."""
TEMPLATE_VERSION = 7
"""The latest version of a launch template that has been updated a few times."""


@dataclass(frozen=True)
class RecordedResource:
    """A registered resource."""

    type: str
    name: str
    inputs: dict[str, Any]
    secrets: frozenset[str]
    """The paths of the secret inputs, such as ``data.password``."""
    protected: bool
    urn: str
    parent: str
    depends_on: frozenset[str]
    keeps: frozenset[str]
    """The paths of the inputs whose later changes are ignored."""
    was_at_top_level: bool = False
    """Whether an alias declares that the resource had no parent."""
    replaced_on: frozenset[str] = frozenset()
    """The paths of the inputs whose change replaces the resource."""
    deleted_first: bool | None = None
    """Whether a replacement deletes the old resource first. None leaves the decision to the provider."""
    retained: bool = False
    """Whether deleting the resource only removes it from the state."""
    update_timeout: str = ""

    @property
    def metadata(self) -> dict[str, Any]:
        return dict(self.inputs.get("metadata", {}))

    @property
    def spec(self) -> dict[str, Any]:
        return dict(self.inputs.get("spec", {}))


@dataclass
class Recording:
    """The resources that a program registered, by URN, and the stack's outputs."""

    by_urn: dict[str, RecordedResource] = field(default_factory=dict)
    outputs: dict[str, Any] = field(default_factory=dict)

    @property
    def resources(self) -> list[RecordedResource]:
        return list(self.by_urn.values())

    def of_kind(self, kind: str) -> list[RecordedResource]:
        """Returns the Kubernetes objects of one kind, in registration order."""
        return [
            resource
            for resource in self.resources
            if resource.type.startswith("kubernetes:") and resource.type.endswith(f":{kind}")
        ]

    def of_aws(self, kind: str) -> list[RecordedResource]:
        """Returns the AWS resources of one kind, such as ``NodeGroup``."""
        return [
            resource
            for resource in self.resources
            if resource.type.startswith("aws:") and resource.type.endswith(f":{kind}")
        ]

    def one_of_aws(self, kind: str, name: str | None = None) -> RecordedResource:
        """Returns the only AWS resource of that kind. Pass ``name`` if there are several."""
        found = [resource for resource in self.of_aws(kind) if name in (None, resource.name)]
        assert len(found) == 1, f"expected one {kind} {name or ''}, found {len(found)}"
        return found[0]

    def one(self, kind: str, name: str, namespace: str | None = None) -> RecordedResource:
        """Returns the only Kubernetes object with that kind and ``metadata.name``."""
        found = [
            resource
            for resource in self.of_kind(kind)
            if resource.metadata["name"] == name and namespace in (None, resource.metadata.get("namespace"))
        ]
        assert len(found) == 1, f"expected one {kind} {name}, found {len(found)}"
        return found[0]

    def dependencies_of(self, resource: RecordedResource) -> list[RecordedResource]:
        """Returns the resources that are created before ``resource``: its transitive parents and dependencies."""
        seen: set[str] = set()
        todo = [resource.urn]
        while todo:
            current = self.by_urn.get(todo.pop())
            if current is None:
                continue
            more = {current.parent, *current.depends_on} - seen
            seen |= more
            todo += more
        return [self.by_urn[urn] for urn in seen if urn in self.by_urn]


class EchoMocks(Mocks):
    """Mocks that return each resource's inputs as its outputs, like a preview without a cluster."""

    def call(self, args: Any) -> tuple[dict[str, Any], None]:
        return {}, None

    def new_resource(self, args: MockResourceArgs) -> tuple[str, dict[str, Any]]:
        return f"{args.name}-id", args.inputs | (_aws_outputs(args) if args.typ.startswith("aws:") else {})


def _aws_outputs(args: MockResourceArgs) -> dict[str, Any]:
    """Returns the outputs that AWS computes: the ARN, a launch template's version, and policies as JSON strings."""
    policies = {key: args.inputs[key] for key in ("assumeRolePolicy", "policy") if key in args.inputs}
    version = {"latestVersion": TEMPLATE_VERSION} if args.typ.endswith(":LaunchTemplate") else {}
    return {"arn": f"arn:{args.name}", **version} | {key: json.dumps(policy) for key, policy in policies.items()}


class RecordingMonitor(MockMonitor):
    def __init__(self, recording: Recording, mocks: Mocks) -> None:
        super().__init__(mocks)
        self.recording = recording

    def RegisterResource(self, request: Any) -> Any:
        if request.type.startswith("kubernetes:"):
            # This gives the same response as Echo, without decoding and re-encoding the object.
            urn = self.make_urn(request.parent, request.type, request.name)
            response = resource_pb2.RegisterResourceResponse(urn=urn, id=f"{request.name}-id", object=request.object)
        else:
            response = super().RegisterResource(request)
        secrets: set[str] = set()
        inputs = _unwrap(json_format.MessageToDict(request.object), "", secrets)
        self.recording.by_urn[response.urn] = RecordedResource(
            type=request.type,
            name=request.name,
            inputs=inputs,
            secrets=frozenset(secrets),
            protected=request.protect,
            urn=response.urn,
            parent=request.parent,
            depends_on=frozenset(request.dependencies),
            keeps=frozenset(request.ignoreChanges),
            was_at_top_level=any(alias.spec.noParent for alias in request.aliases),
            replaced_on=frozenset(request.replaceOnChanges),
            deleted_first=request.deleteBeforeReplace if request.deleteBeforeReplaceDefined else None,
            retained=request.retainOnDelete,
            update_timeout=request.customTimeouts.update,
        )
        return response


def _unwrap(value: Any, path: str, secrets: set[str]) -> Any:
    """Returns the value without Pulumi's wire-format wrappers, and adds the paths of secrets to ``secrets``."""
    if isinstance(value, list):
        return [_unwrap(item, f"{path}[{index}]", secrets) for index, item in enumerate(value)]
    if not isinstance(value, dict):
        return int(value) if isinstance(value, float) and value.is_integer() else value
    if value.get(SPECIAL) == SECRET:
        secrets.add(path)
        return _unwrap(value["value"], path, secrets)
    return {key: _unwrap(item, f"{path}.{key}".lstrip("."), secrets) for key, item in value.items()}


def record(
    program: Callable[[], object],
    config: Mapping[str, Any] | None = None,
    stack: str = "dev",
    mocks: type[EchoMocks] = EchoMocks,
    create_monitor: Callable[[Recording, Mocks], RecordingMonitor] = RecordingMonitor,
) -> Recording:
    """Runs ``program`` on a new engine. Its exceptions are re-raised, including those from an ``apply``."""
    recording = Recording()

    def program_then_outputs() -> pulumi.Output[None]:
        program()
        exported = pulumi.runtime.get_root_resource().outputs
        return pulumi.Output.all(**exported).apply(recording.outputs.update)

    def run() -> None:
        # Pulumi uses the thread's event loop, which asyncio.run() in another test may have removed.
        loop = asyncio.new_event_loop()
        loop.set_default_executor(engine)
        # The failure is raised below. Without this handler, hundreds of waiting futures would each log it again.
        loop.set_exception_handler(lambda _loop, _context: None)
        asyncio.set_event_loop(loop)
        monitor = create_monitor(recording, mocks())
        pulumi.runtime.set_mocks(monitor.mocks, project="eco2", stack=stack, preview=False, monitor=monitor)
        pulumi.runtime.set_all_config({key: to_config_text(value) for key, value in (config or {}).items()}, ENCRYPTED)
        try:
            pulumi.runtime.test(program_then_outputs)()
        except Exception:
            # A failed program can leave tasks that never started, and Python would warn of them in a later test.
            for task in asyncio.all_tasks(loop):
                task.cancel()
            loop.run_until_complete(asyncio.sleep(0))
            raise

    # Pulumi sends a stack trace with each resource, and spends much of its time on the frames' file URIs. The tests do
    # not use them. With `create`, an SDK that lacks this private function only records more slowly.
    skip_file_uris = patch("pulumi.runtime.resource._get_source_position_for_frame", lambda _: None, create=True)
    with ThreadPoolExecutor(1) as engine, skip_file_uris:
        contextvars.Context().run(run)
    return recording


def to_config_text(value: Any) -> str:
    """Converts a configuration value to a string, as the engine does."""
    return json.dumps(value) if isinstance(value, bool | dict) else str(value)
