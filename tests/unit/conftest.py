"""Provides a mock Pulumi engine that records the resources that a program registers.

Each recording runs in its own context, so no state leaks into the next test. It ends only after all registrations have
completed, so a test can safely assert that a resource is absent.
"""

import asyncio
import contextvars
import functools
import gc
import hashlib
import json
import os
import pickle
import runpy
from collections.abc import Callable, Mapping
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any
from unittest.mock import patch

import pulumi
import pytest
import yaml
from google.protobuf import json_format
from pulumi import _types
from pulumi.runtime.mocks import MockMonitor, MockResourceArgs, Mocks
from pulumi.runtime.proto import resource_pb2, source_pb2

from infra.library.kubernetes.cluster import Cluster, Operators

ROOT = Path(__file__).parents[2]
CLUSTER_OPERATOR = Path(__file__).parent / "infra" / "data" / "cluster-operator.yaml"
TOPOLOGY_OPERATOR = CLUSTER_OPERATOR.with_name("topology-operator.yaml")
PROMETHEUS_OPERATOR = CLUSTER_OPERATOR.with_name("prometheus-operator.yaml")
POSTGRES_OPERATOR = CLUSTER_OPERATOR.with_name("postgres-operator.yaml")

SPECIAL = "4dabf18193072939515e22adb298388d"
SECRET = "1b47061264138c4ac30d75fd1eb44270"
"""The markers that identify a secret in Pulumi's wire format."""
ENCRYPTED = ["eco2:modelApiKey", "eco2:alertWebhookUrl", "eco2:alertSlackUrl"]
ENCRYPTED += ["eco2:backupAccessKeyId", "eco2:backupSecretAccessKey"]
ENCRYPTED += ["eco2:redisPassword", "eco2:postgresPassword", "eco2:webhookSecret"]
"""The keys that the engine would report as set with --secret."""
TEMPLATE_VERSION = 7
"""The latest version of a launch template that has been updated a few times."""

RECORDINGS = "ECO2_TEST_RECORDINGS"
"""The environment variable that names the folder in which the processes of one run share their recordings."""


def pytest_configure(config: pytest.Config) -> None:
    if "PYTEST_XDIST_WORKER" not in os.environ:
        folder = TemporaryDirectory(prefix="eco2-recordings-")
        config.add_cleanup(folder.cleanup)
        os.environ[RECORDINGS] = folder.name
    gc.set_threshold(200_000)  # Imports and recordings create many objects, but little garbage.
    # Pulumi inspects the same annotations again for every resource.
    _types.resource_types = functools.cache(_types.resource_types)
    _types.unwrap_type = functools.cache(_types.unwrap_type)


def pytest_collection_finish() -> None:
    """Keeps the garbage collector from scanning the imported modules again and again."""
    gc.freeze()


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
        pulumi.runtime.set_all_config({key: _text(value) for key, value in (config or {}).items()}, ENCRYPTED)
        try:
            pulumi.runtime.test(program_then_outputs)()
        except Exception:
            # A failed program can leave tasks that never started, and Python would warn of them in a later test.
            for task in asyncio.all_tasks(loop):
                task.cancel()
            loop.run_until_complete(asyncio.sleep(0))
            raise

    # Pulumi sends a stack trace with each resource. The tests do not use it, and it takes a third of the time.
    with ThreadPoolExecutor(1) as engine, patch("pulumi.runtime.resource._get_stack_trace", source_pb2.StackTrace):
        contextvars.Context().run(run)
    return recording


def _text(value: Any) -> str:
    """Converts a configuration value to a string, as the engine does."""
    return json.dumps(value) if isinstance(value, bool | dict) else str(value)


def stack_config(stack: str, **overlay: Any) -> dict[str, Any]:
    """Returns the configuration that the engine would pass: the defaults, then the stack file, then ``overlay``."""
    schema = read_config("Pulumi.yaml")
    defaults = {f"eco2:{key}": entry["default"] for key, entry in schema.items() if "default" in entry}
    stack_values = read_config(f"Pulumi.{stack}.yaml")
    unset = UNSET | (IMAGES if stack_values.get("eco2:imageDigests") == "required" else {})
    return {**defaults, **stack_values, **{f"eco2:{key}": value for key, value in (unset | overlay).items()}}


@functools.cache
def read_config(file: str) -> dict[str, Any]:
    """Returns the ``config`` section of a file in the project root."""
    section: dict[str, Any] = yaml.safe_load((ROOT / file).read_text())["config"]
    return section


UNSET = {
    "appImage": f"registry.example/eco2-app@sha256:{'1' * 64}",
    "redisPassword": "not-a-real-password",
    "postgresPassword": "not-a-real-database-password",
    "modelApiKey": "not-a-real-key",
    "awsSubnetIds": "subnet-0000000a,subnet-0000000b,subnet-0000000c",
    "awsClusterSecurityGroupId": "sg-0000000d",
    "clusterOperatorManifest": str(CLUSTER_OPERATOR),
    "clusterOperatorManifestSha256": hashlib.sha256(CLUSTER_OPERATOR.read_bytes()).hexdigest(),
    "topologyOperatorManifest": str(TOPOLOGY_OPERATOR),
    "topologyOperatorManifestSha256": hashlib.sha256(TOPOLOGY_OPERATOR.read_bytes()).hexdigest(),
    "prometheusOperatorManifest": str(PROMETHEUS_OPERATOR),
    "prometheusOperatorManifestSha256": hashlib.sha256(PROMETHEUS_OPERATOR.read_bytes()).hexdigest(),
    "postgresOperatorManifest": str(POSTGRES_OPERATOR),
    "postgresOperatorManifestSha256": hashlib.sha256(POSTGRES_OPERATOR.read_bytes()).hexdigest(),
}
"""The settings that every user must set. The manifests are shortened versions of the operators' own."""
PINNED = Cluster(
    operators=Operators(
        cluster_manifest=UNSET["clusterOperatorManifest"],
        cluster_sha256=UNSET["clusterOperatorManifestSha256"],
        topology_manifest=UNSET["topologyOperatorManifest"],
        topology_sha256=UNSET["topologyOperatorManifestSha256"],
        postgres_manifest=UNSET["postgresOperatorManifest"],
        postgres_sha256=UNSET["postgresOperatorManifestSha256"],
    )
)
"""The same manifests, as arguments for the library."""
STORES = {
    "elasticacheNodeType": "cache.m7g.large",
    "rdsInstanceClass": "db.m7g.large",
    "awsVpcId": "vpc-0000000e",
}
"""The settings that replace the in-cluster stores with AWS-managed ones."""
AWS_BACKUPS = {"highAvailability": "true", "awsBackups": "true"}
"""The settings that make the stack create a bucket and a role for its backups."""

IMAGES = {
    f"{name}Image": f"registry.example/{name.lower()}:1@sha256:{'0' * 64}"
    for name in (
        *("rabbitmq", "redis", "postgres", "clusterOperator", "topologyOperator", "prometheus"),
        *("prometheusOperator", "prometheusConfigReloader", "redisExporter", "postgresExporter"),
        *("alertmanager", "postgresCluster", "postgresOperator"),
    )
} | {"appImage": f"registry.example/eco2-app:1@sha256:{'0' * 64}"}
"""The additional settings that a stack needs if it requires image digests."""


def run_stack(stack: str, mocks: type[EchoMocks] = EchoMocks, **overlay: Any) -> Recording:
    """Returns the recording of a stack, with ``overlay`` overriding its file.

    Tests share the recording and must not change it. Each new combination of settings takes about two seconds. Tests in
    tests/unit may therefore pass an ``overlay`` only if the program refuses it.
    """
    recording = _recording_of(stack, mocks, **overlay)
    if (overlay or mocks is not EchoMocks) and os.environ.get("PYTEST_CURRENT_TEST", "").startswith("tests/unit/"):
        pytest.fail(
            f"This test records another whole stack ({stack} with {overlay}), which is too slow for tests/unit. "
            "Record only a component with `record`, add the setting to the `variant` fixture, or move the test to "
            "tests/slow and use a stack from tests/slow/variants.py."
        )
    return recording


def _recording_of(stack: str, mocks: type[EchoMocks] = EchoMocks, **overlay: Any) -> Recording:
    config = tuple(sorted((key, _text(value)) for key, value in stack_config(stack, **overlay).items()))
    return _shared_recording(stack, mocks, config)


@functools.cache
def _shared_recording(stack: str, mocks: type[EchoMocks], config: tuple[tuple[str, str], ...]) -> Recording:
    """Records a stack, unless another process of this run has already done so."""
    if RECORDINGS not in os.environ:
        return _record_stack(stack, mocks, dict(config))
    file = Path(os.environ[RECORDINGS], hashlib.sha256(repr((stack, mocks, config)).encode()).hexdigest())
    if not file.exists():
        unfinished = file.with_suffix(f".{os.getpid()}")
        unfinished.write_bytes(pickle.dumps(_record_stack(stack, mocks, dict(config))))
        unfinished.replace(file)
    return pickle.loads(file.read_bytes())


def _record_stack(stack: str, mocks: type[EchoMocks], config: dict[str, str]) -> Recording:
    program = str(ROOT / "stacks" / "__main__.py")
    try:
        return record(lambda: runpy.run_path(program, run_name="__main__"), config, stack, mocks)
    finally:
        # The program disables garbage collection, because it is short-lived.
        gc.enable()


@pytest.fixture
def variant() -> Recording:
    """Returns the dev stack with non-default options, combined in one recording to save time."""
    return _recording_of(
        "dev",
        clusterOperatorImage="registry.example/cluster-operator:x",
        prometheusConfigReloaderImage="registry.example/reloader:x",
        topologyWebhooks=True,
        rabbitmqNodeDomain="",
        storePriorityClass="ours",
        redisMaxMemory="100Mi",
        redisStorage="200Mi",
        dnsCidrs="169.254.20.10/32",
        dnsPorts="5353",
        kubernetesApiPorts="8443",
        gatewayResources='{"memoryLimit": "2Gi"}',
        workerCpuRequest="100m",
        workerMemoryLimit="3Gi",
        workerResources='{"cpuRequest": "200m", "cpuLimit": 3}',
    )


@pytest.fixture(params=["dev", "prod"])
def each_stack(request: pytest.FixtureRequest) -> Recording:
    """Runs the test once for each stack."""
    return run_stack(request.param)


@pytest.fixture
def dev() -> Recording:
    return run_stack("dev")


@pytest.fixture
def prod() -> Recording:
    return run_stack("prod")
