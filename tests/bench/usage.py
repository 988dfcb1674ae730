"""Measures the resource usage of the stack's pods and the startup time of a worker."""

import json
import os
import time
from collections.abc import Callable, Iterator
from contextlib import suppress
from pathlib import Path

import httpx

from lab.clients.health import API, WORKER
from lab.clients.processes import find_cgroup_processes
from lab.clients.shell import Shell
from tests.bench.growth import ANSWER_SECONDS, VISION_SECONDS, answer_count
from tests.bench.pipeline import lab_model
from tests.bench.record import OURS, Figure, Goal, Round, measure_contenders, single_figure
from tests.cluster.environment import lab_stack
from tests.common.clients import Json, Scans, wait_for
from tests.common.load import Load
from tests.common.processes import machine_seconds, pod_seconds

ADD_ONS = ("kube-system", "local-path-storage", "model")
"""Namespaces that belong to the lab, not to the stack."""
SETTLE_SECONDS = 20
IDLE_SECONDS = 30
GIBIBYTE = 1024**3


def idle() -> Iterator[Figure]:
    """Measures the idle stack."""
    shell = lab_stack().shell
    time.sleep(SETTLE_SECONDS)
    values = measure_contenders({OURS: lambda: idle_round(shell)})
    note = f"all {len(usage(shell))} pods of the stack, monitoring included"
    yield Figure("idle: memory", "GiB", values["memory"], Goal(2.5), note)
    yield Figure("idle: CPU", "% of a core", values["cpu"], Goal(8), note)
    yield single_figure("app image: size", "MB", image_bytes(shell) / 1e6, Goal(250), "its layers, not compressed")


def idle_round(shell: Shell) -> Round:
    taken = pod_cpu_seconds(shell, lambda: time.sleep(IDLE_SECONDS))
    memory = sum(pod["memory"]["workingSetBytes"] for pod in usage(shell))
    return {"memory": memory / GIBIBYTE, "cpu": sum(taken.values()) / IDLE_SECONDS * 100}


def image_bytes(shell: Shell) -> int:
    """Returns the app image's size as containerd reports it. The lab's images have uncompressed layers."""
    [container] = shell.get("deployments", API, namespace="scan")["spec"]["template"]["spec"]["containers"]
    # The lab refers to an image by tag and digest, but kubelet lists only one of them per name.
    digest = container["image"].rpartition("@")[2]
    sizes = {
        image["sizeBytes"]
        for node in shell.get("nodes")["items"]
        for image in node["status"]["images"]
        if any(name.endswith(digest) for name in image["names"])
    }
    assert len(sizes) == 1, f"the image {container['image']} is missing, or its size differs by node: {sizes}"
    return int(sizes.pop())


def usage(shell: Shell) -> list[Json]:
    """Returns the entries of the stack's running pods in kubelet's summary."""
    found: list[Json] = []
    for node in shell.get("nodes")["items"]:
        path = f"/api/v1/nodes/{node['metadata']['name']}/proxy/stats/summary?only_cpu_and_memory=true"
        pods = json.loads(shell.kubectl("get", "--raw", path))["pods"]
        found += [
            pod for pod in pods if pod["podRef"]["namespace"] not in ADD_ONS and "workingSetBytes" in pod["memory"]
        ]
    return found


def pod_cpu_seconds(shell: Shell, run: Callable[[], object]) -> dict[str, float]:
    """Returns the pods' CPU seconds during ``run``, by namespace and component. Terminated pods are omitted."""
    before = pod_seconds()
    run()
    after = pod_seconds()
    total: dict[str, float] = {}
    for pod in shell.get("pods")["items"]:
        about = pod["metadata"]
        uid = pod["metadata"]["uid"]
        if about["namespace"] not in ADD_ONS and uid in after:
            name = f"{about['namespace']}/{about['labels'].get('app.kubernetes.io/component', about['name'])}"
            total[name] = total.get(name, 0.0) + after[uid] - before.get(uid, 0.0)
    return total


LOAD_PER_SECOND = 20
LOAD_SECONDS = 20
REST_SECONDS = 10
ROWS_SECONDS = 7
"""The time within which the last reward is in both tables."""
COST = "CPU of a scan: "
"""The name prefix of the figures for CPU time per scan."""
STACK = "all pods"
CLIENTS = "the clients"
MACHINE = "the whole machine"


def load() -> Iterator[Figure]:
    """Measures the CPU time of one scan by component, without the idle load. The sizing table is based on it."""
    values = measure_contenders({OURS: scan_ms})
    note = f"{LOAD_PER_SECOND} scans/s with image URLs"
    for component, by_contender in values.items():
        yield Figure(f"{COST}{component}", "ms", by_contender, note=note)


def scan_ms() -> Round:
    shell = lab_stack().shell
    model = lab_model(shell)
    count = LOAD_PER_SECOND * LOAD_SECONDS
    at_rest = cpu_seconds(shell, lambda: time.sleep(REST_SECONDS))

    def scans() -> None:
        with httpx.Client(base_url=shell.environment["API_URL"], timeout=30) as http:
            before = answer_count(model)
            with Load(Scans(http), LOAD_PER_SECOND, LOAD_SECONDS):
                pass
            wait_for("the last answer", lambda: answer_count(model) - before >= count, 60)
            time.sleep(ROWS_SECONDS)

    start = time.monotonic()
    with model.set(vision_seconds=VISION_SECONDS, answer_seconds=ANSWER_SECONDS):
        loaded = cpu_seconds(shell, scans)
    share = (time.monotonic() - start) / REST_SECONDS
    per_scan = {name: (seconds - share * at_rest.get(name, 0.0)) / count * 1000 for name, seconds in loaded.items()}
    return {name: ms for name, ms in per_scan.items() if ms >= 0.1}


def cpu_seconds(shell: Shell, run: Callable[[], object]) -> dict[str, float]:
    """Returns the CPU seconds during ``run`` of each component and of the machine, including clients and the lab."""
    clients = time.process_time()
    machine = machine_seconds()
    pods = pod_cpu_seconds(shell, run)
    return pods | {
        STACK: sum(pods.values()),
        CLIENTS: time.process_time() - clients,
        MACHINE: machine_seconds() - machine,
    }


def start() -> Iterator[Figure]:
    """Measures the time from a worker process's start until it is ready."""
    shell = lab_stack().shell
    values = measure_contenders({OURS: lambda: {"start": worker_start(shell)}})
    yield Figure("scan-worker: start to ready", "s", values["start"], Goal(3))


def worker_start(shell: Shell) -> float:
    """Replaces a worker's pod, and polls the new pod's readiness endpoint continuously."""
    # The previous round's pod reports ready slightly before Kubernetes marks it as ready.
    ready = wait_for("a ready worker", lambda: shell.ready_pods("scan", WORKER), 30)
    before = {pod["metadata"]["uid"] for pod in ready}
    shell.kubectl("delete", "pod", ready[0]["metadata"]["name"], "--namespace=scan", "--wait=false")
    pod = wait_for("a new pod's address", lambda: _started(shell, before), 60, every_seconds=0.05)
    probe = pod["spec"]["containers"][0]["readinessProbe"]["httpGet"]
    url = f"http://{pod['status']['podIP']}:9000{probe['path']}"
    start = min(started_at(pid) for pid in find_cgroup_processes(pod["metadata"]["uid"]) if not _is_pause(pid))
    wait_for("its readiness", lambda: httpx.get(url).status_code == 200, 30, every_seconds=0.02)
    return time.clock_gettime(time.CLOCK_BOOTTIME) - start


def _started(shell: Shell, before: set[str]) -> Json:
    for pod in shell.list_pods("scan", WORKER):
        if pod["metadata"]["uid"] not in before and pod["status"].get("podIP"):
            with suppress(OSError):
                if any(not _is_pause(pid) for pid in find_cgroup_processes(pod["metadata"]["uid"])):
                    return pod
    return {}


def _is_pause(pid: int) -> bool:
    return Path(f"/proc/{pid}/comm").read_text().strip() in ("pause", "runc", "runc:[2:INIT]")


def started_at(pid: int) -> float:
    """Returns the process's start time in seconds since boot."""
    after_name = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return int(after_name[19]) / os.sysconf("SC_CLK_TCK")
