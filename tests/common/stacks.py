"""Records Eco²'s own stacks, and shares each recording between the tests and processes of a run."""

import functools
import gc
import hashlib
import os
import pickle
import runpy
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

import pytest
import yaml
from eco2 import Cluster, Operators
from pulumi import _types

from tests.common.recording import EchoMocks, Recording, record, to_config_text
from tests.common.sources import TEMPLATE

ROOT = Path(__file__).parents[2]
CLUSTER_OPERATOR = ROOT / "tests" / "data" / "operators" / "cluster-operator.yaml"
TOPOLOGY_OPERATOR = CLUSTER_OPERATOR.with_name("topology-operator.yaml")
PROMETHEUS_OPERATOR = CLUSTER_OPERATOR.with_name("prometheus-operator.yaml")
POSTGRES_OPERATOR = CLUSTER_OPERATOR.with_name("postgres-operator.yaml")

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


def stack_config(stack: str, root: Path = ROOT, /, **overlay: Any) -> dict[str, Any]:
    """Returns the configuration that the engine would pass: the defaults, then the stack file, then ``overlay``."""
    return complete_config(read_template(stack, root), root, **overlay)


def complete_config(stack_values: dict[str, Any], root: Path = ROOT, /, **overlay: Any) -> dict[str, Any]:
    """Adds the defaults to the values of a stack file, and test values for the settings that have no default."""
    schema = read_config("Pulumi.yaml", root)
    defaults = {f"eco2:{key}": entry["default"] for key, entry in schema.items() if "default" in entry}
    unset = UNSET | (IMAGES if stack_values.get("eco2:imageDigests") == "required" else {})
    return defaults | namespaced(unset) | stack_values | namespaced(overlay)


def namespaced(settings: dict[str, Any]) -> dict[str, Any]:
    return {f"eco2:{key}": value for key, value in settings.items()}


def read_template(stack: str, root: Path = ROOT) -> dict[str, Any]:
    """Returns the settings that a stack is shipped with. The top level of a release has no owner's values."""
    return read_config(f"Pulumi.{stack}.yaml", TEMPLATE if root == ROOT else root)


@functools.cache
def read_config(file: str, root: Path = ROOT) -> dict[str, Any]:
    """Returns the ``config`` section of a file in ``root``."""
    section: dict[str, Any] = yaml.safe_load((root / file).read_text())["config"]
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
            "tests/slow and use a stack from tests/common/infra/variants.py."
        )
    return recording


def _recording_of(stack: str, mocks: type[EchoMocks] = EchoMocks, **overlay: Any) -> Recording:
    return record_with_config(stack, stack_config(stack, **overlay), mocks)


def record_with_config(stack: str, config: dict[str, Any], mocks: type[EchoMocks] = EchoMocks) -> Recording:
    return _shared_recording(stack, mocks, tuple(sorted((key, to_config_text(value)) for key, value in config.items())))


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
        redisStorage="400Mi",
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
