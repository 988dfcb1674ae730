"""Tests that a step or a service which is added to app/topology.py reaches the whole stack."""

import json
import os
import pickle
import re
import runpy
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from tests.common.infra.network import peers_and_ports
from tests.common.infra.services import container, env
from tests.common.policies.pack import as_stack, violations_by_rule
from tests.common.recording import Recording
from tests.common.stacks import ROOT

COLLECTOR = "http://collector.tracing.svc:4318"
ADDITIONS = {
    "SCAN_TASKS": 'scan_step("scan.added"), scan_step("scan.separate", worker="added-worker")',
    "WORK_QUEUES": '_TEMPLATE.work_queue("added", _REWARD_TTL)',
    "BINDINGS": 'Binding(exchange=CHARACTER.name, queue="added", routing_key="added")',
    "ALL_SERVICES": """
        celery_worker("added-worker", uses=(Server.REDIS,)),
        Service(name="added-consumer", namespace="added", command=python_module("app.added"), consumes=("added",))
    """,
}
PODS = """
from infra.services.app_service import AppService, OnPlatform, service_args
from infra.services.platform import redis_env

for name, namespace, env in (("added-worker", SCAN, redis_env(platform)), ("added-consumer", "added", [])):
    place = OnPlatform(namespace=namespace, platform=platform)
    AppService(name, service_args(place, namespace, name, config.rewards, env=env, secrets=[]), after(scan))
"""
RECORD = f"""
import pathlib, pickle, runpy
from tests.common.recording import record
from tests.common.stacks import stack_config

config = stack_config("dev", istio=True, otlpEndpoint={COLLECTOR!r}, workerScaling="keda")
recording = record(lambda: runpy.run_path("program.py"), config)
pathlib.Path("recording").write_bytes(pickle.dumps(recording))
"""
EACH_SERVICE = pytest.mark.parametrize("name", ["added-worker", "added-consumer"])


def write_topology(folder: Path, additions: dict[str, str]) -> Path:
    """Writes a copy of app/topology.py with more items at the start of the named tuples."""
    source = (ROOT / "app" / "topology.py").read_text()
    for constant, items in additions.items():
        start = f"\n{constant} = ("
        assert start in source
        source = source.replace(start, f"{start}{items}, ")
    file = folder / "topology.py"
    file.write_text(source)
    return file


@pytest.fixture(scope="module")
def extended(tmp_path_factory: pytest.TempPathFactory) -> Recording:
    """Records the stack with the additions. It needs another process, because modules read the topology on import."""
    folder = tmp_path_factory.mktemp("extended")
    shutil.copytree(ROOT / "app", folder / "app", ignore=shutil.ignore_patterns("__pycache__"))
    write_topology(folder / "app", ADDITIONS)
    (folder / "program.py").write_text((ROOT / "stacks" / "__main__.py").read_text() + PODS)
    environment = os.environ | {"PYTHONPATH": os.pathsep.join((str(folder), str(ROOT)))}
    subprocess.run([sys.executable, "-c", RECORD], cwd=folder, env=environment, check=True)
    recording: Recording = pickle.loads((folder / "recording").read_bytes())
    return recording


def allowed_ports(stack: Recording, name: str, side: str) -> set[int]:
    return {port for _, ports in peers_and_ports(stack.one("NetworkPolicy", name).spec, side) for port in ports}


def test_added_service_may_reach_only_what_it_needs(extended: Recording) -> None:
    broker = 5672
    collector = 4318
    istiod = 15012
    redis = 6379
    assert allowed_ports(extended, "added-consumer", "Egress") == {broker, collector, istiod}
    assert allowed_ports(extended, "added-worker", "Egress") == {broker, collector, istiod, redis}


def test_added_service_runs_its_command(extended: Recording) -> None:
    assert container(extended, "added-worker")["command"] == ["celery", "-A", "app", "worker"]
    assert container(extended, "added-consumer")["command"] == ["python", "-m", "app.added"]


@EACH_SERVICE
def test_added_service_is_scraped(extended: Recording, name: str) -> None:
    namespace = extended.one("Deployment", name).metadata["namespace"]
    assert extended.one("ServiceMonitor", name).metadata["namespace"] == namespace
    assert allowed_ports(extended, name, "Ingress") == {9000}


@EACH_SERVICE
def test_added_service_is_traced(extended: Recording, name: str) -> None:
    assert env(extended, name)["OTEL_EXPORTER_OTLP_ENDPOINT"]["value"] == COLLECTOR


@EACH_SERVICE
def test_added_service_is_in_the_mesh(extended: Recording, name: str) -> None:
    namespace = extended.one("Deployment", name).metadata["namespace"]
    assert extended.one("Namespace", namespace).metadata["labels"]["istio-injection"] == "enabled"


def test_autoscaler_counts_only_the_steps_of_scan_worker(extended: Recording) -> None:
    [trigger] = extended.one("ScaledObject", "scan-worker").spec["triggers"]
    assert re.search(trigger["metadata"]["queueName"], "scan.added")
    assert not re.search(trigger["metadata"]["queueName"], "scan.separate")


@pytest.mark.parametrize("kind", ["PrometheusRule", "ConfigMap"])
def test_alerts_and_dashboards_cover_an_added_step(extended: Recording, kind: str) -> None:
    text = json.dumps([resource.inputs for resource in extended.of_kind(kind)])
    steps = re.findall(r"scan\W+(added|vision)", text)
    assert steps.count("added") == steps.count("vision") > 0


def test_additions_pass_the_policies(extended: Recording) -> None:
    assert violations_by_rule(as_stack(extended), "dev") == {}


@pytest.mark.parametrize("worker", ["scan-wroker", "authz"])
def test_task_of_an_undeclared_worker_is_refused(tmp_path: Path, worker: str) -> None:
    file = write_topology(tmp_path, {"SCAN_TASKS": f'scan_step("scan.added", worker="{worker}")'})
    with pytest.raises(ValueError, match=rf"scan\.added names the worker '{worker}'.*ALL_SERVICES"):
        runpy.run_path(str(file), run_name="app.edited_topology")
