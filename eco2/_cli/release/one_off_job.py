"""Builds the Job in whose pod `eco2 exec` runs a command.

The pod's main process only waits, and the command starts through `kubectl exec`, which loses no output. The main
process ends with its standard input or its heartbeats. Kubernetes then removes the Job, even if eco2 was killed.
"""

import copy

from eco2._cli.release.processes import app_of
from eco2._engine.kubectl import Object, namespace_of
from infra.library.celery.checks import LAUNCHER_FOLDER
from infra.library.celery.network import one_off_name
from infra.library.kubernetes.job import NO_SIDECAR

CONTAINER = "exec"
START_SECONDS = 600
HEARTBEAT_SECONDS = 10

_SILENCE_SECONDS = 120
_KEPT_SECONDS = 20
"""This leaves time to read the error of a pod that has failed to start."""
_MAIN_PROCESS = "/tmp/.eco2-exec"
_PYTHON = ("python", "-I", "-S", "-c")
_WAIT = f"""
import os, select, signal
signal.signal(signal.SIGTERM, lambda *_: os._exit(0))
signal.signal(signal.SIGCHLD, signal.SIG_IGN)  # The kernel then reaps orphaned processes.
os.symlink("/proc/%d" % os.getpid(), "{_MAIN_PROCESS}")
while select.select([0], [], [], {_SILENCE_SECONDS})[0] and os.read(0, 1024):
    pass
"""
_WAIT_VARIABLE = "ECO2_EXEC_MAIN"
_WAIT_WORD = f"exec(__import__('os').getenv('{_WAIT_VARIABLE}'))"
"""This has no spaces, because many entrypoints pass on their arguments unquoted."""
_RUN = f"""
import os, signal, sys
with open("{_MAIN_PROCESS}/environ", "rb") as file:
    os.environb.update(entry.split(b"=", 1) for entry in file.read().split(b"\\0") if b"=" in entry)
os.chdir("{_MAIN_PROCESS}/cwd")
signal.signal(signal.SIGPIPE, signal.SIG_DFL)
try:
    os.execvp(sys.argv[1], sys.argv[1:])
except OSError as error:
    print("%s: %s" % (sys.argv[1], error.strerror), file=sys.stderr)
    sys.exit(127 if isinstance(error, FileNotFoundError) else 126)
"""
RUNNER = (*_PYTHON, _RUN)
"""Runs its arguments with the variables and the directory that the image's entrypoint has given the main process."""


def is_celery_process(deployment: Object) -> bool:
    return LAUNCHER_FOLDER in _get_words(_get_main_container(deployment))


def build_job(name: str, source: Object, worker: Object, memory: str) -> Object:
    """Copies the pod of ``source``, a Deployment or ReplicaSet. The app's ``worker`` shows how commands are started."""
    template = copy.deepcopy(source["spec"]["template"])
    # With another component label, the pod is part of no Deployment, Service, disruption budget or autoscaler.
    labels = template["metadata"]["labels"] | NO_SIDECAR | {"app.kubernetes.io/component": one_off_name(app_of(worker))}
    labels.pop("pod-template-hash", None)
    template["metadata"]["labels"] = labels
    spec = template["spec"]
    spec.pop("topologySpreadConstraints", None)
    container = _build_container(spec["containers"][0], _get_main_container(worker))
    for bound in ("requests", "limits") if memory else ():
        container["resources"][bound]["memory"] = memory
    spec |= {"containers": [container], "restartPolicy": "Never", "terminationGracePeriodSeconds": 5}
    return {
        "apiVersion": "batch/v1",
        "kind": "Job",
        "metadata": {"name": name, "namespace": namespace_of(source), "labels": labels},
        "spec": {
            "backoffLimit": 0,
            # This removes a pod that never starts. The command lifts the deadline when the pod is ready.
            "activeDeadlineSeconds": START_SECONDS,
            "ttlSecondsAfterFinished": _KEPT_SECONDS,
            "template": template,
        },
    }


def _build_container(original: Object, worker: Object) -> Object:
    dropped = ("command", "args", "ports", "lifecycle", "livenessProbe", "readinessProbe")
    words = _get_words(worker)
    variables = original.get("env", [])
    entrypoint = words[: words.index(LAUNCHER_FOLDER) - 1]
    names = {variable["name"] for variable in variables}
    celery_app = [variable for variable in worker["env"] if variable["name"] in {"CELERY_APP"} - names]
    return {key: value for key, value in original.items() if key not in dropped} | {
        "name": CONTAINER,
        "command" if "command" in worker else "args": [*entrypoint, *_PYTHON, _WAIT_WORD],
        "env": [*celery_app, *variables, {"name": _WAIT_VARIABLE, "value": _WAIT}],
        "stdin": True,
        "stdinOnce": True,
        "terminationMessagePolicy": "FallbackToLogsOnError",
        "startupProbe": {
            "exec": {"command": [*_PYTHON, f"import os; os.stat({_MAIN_PROCESS!r})"]},
            "periodSeconds": 1,
            "timeoutSeconds": 10,
            "failureThreshold": START_SECONDS,
        },
    }


def _get_main_container(workload: Object) -> Object:
    return dict(workload["spec"]["template"]["spec"]["containers"][0])


def _get_words(container: Object) -> list[str]:
    return [*container.get("command", ()), *container.get("args", ())]
