"""Finds an app's worker, and runs the app's own command for dead letters in it.

The worker already has the broker's address, a user and a route, so no password leaves the cluster.
"""

import re
import shlex
import subprocess
import sys
from argparse import Namespace
from dataclasses import dataclass

from eco2._base.errors import CliError
from eco2._cli.dead_letters.options import (
    CELERY_OPTIONS,
    ECO2_OPTIONS,
    InapplicableOption,
    format_option,
    select_options,
    warn_about_unknown_reason,
)
from eco2._cli.workloads import CONSUMES
from eco2._engine.kubectl import ClusterClient, Object, labels_of, name_of, namespace_of
from infra.library.celery.checks import LAUNCHER_FOLDER

_ECO2 = "eco2"
_ECO2_WORKER = ("scan", "reward-worker")
_UNKNOWN_FILTER = re.compile(r"(?m)^warning: unknown --.*\n")
_UNKNOWN_QUEUE = re.compile(r"(The app has no queue|no such queue:) .*")
_UNKNOWN_ACTION = re.compile(r"argument COMMAND: invalid choice")
_KUBECTL_EXIT = re.compile(r"(?m)^command terminated with exit code \d+\n")


@dataclass(frozen=True)
class WorkerDeployment:
    """A Deployment whose pods can read all dead letters of an app."""

    deployment: Object
    command: list[str]
    is_eco2: bool = False

    @property
    def app(self) -> str:
        """Matches the name of the app's vhost, because two namespaces can have apps with the same name."""
        name = labels_of(self.deployment)["app.kubernetes.io/name"]
        namespace = namespace_of(self.deployment)
        return _ECO2 if self.is_eco2 else name if name == namespace else f"{namespace}.{name}"

    @property
    def rank(self) -> tuple[int, int]:
        """Prefers ready pods. A pod that is not ready may still be able to run the command."""
        status = self.deployment.get("status") or {}
        return status.get("readyReplicas", 0), status.get("replicas", 0)


def list_workers(deployments: list[Object]) -> list[WorkerDeployment]:
    return [candidate for deployment in deployments if (candidate := _as_worker_deployment(deployment))]


def run_in_app(cluster: ClusterClient, candidates: list[WorkerDeployment], arguments: Namespace) -> int:
    """Returns the exit code. Raises ``CliError``."""
    workers = _choose_deployment(candidates, arguments.app)
    if not workers.is_eco2:  # Eco²'s own command warns too.
        warn_about_unknown_reason(arguments)
    done = _execute_in_pod(cluster, workers, _build_command(workers, arguments))
    errors, is_from_the_pod = _KUBECTL_EXIT.subn("", done.stderr)
    if is_from_the_pod and (unknown_queue := _UNKNOWN_QUEUE.search(errors)):
        raise InapplicableOption(unknown_queue[0])
    if is_from_the_pod and _UNKNOWN_ACTION.search(errors):
        help_command = shlex.join([*_build_exec_arguments(workers), "--help"])
        raise CliError(
            f"The app {workers.app} runs another release, which has no action {arguments.action!r}. Nothing was "
            f"changed. Try again after the update, or use that release's own command: {cluster.kubectl} {help_command}"
        )
    sys.stderr.write(errors)
    if done.returncode == 1 and is_from_the_pod and not _UNKNOWN_FILTER.sub("", errors):
        sys.stderr.write(f"The app {workers.app} has no dead letters that match.\n")
        return int(arguments.action != "list")
    return done.returncode


def _as_worker_deployment(deployment: Object) -> WorkerDeployment | None:
    if CONSUMES not in (deployment["metadata"].get("annotations") or {}):
        return None
    if (namespace_of(deployment), name_of(deployment)) == _ECO2_WORKER:
        return WorkerDeployment(deployment, ["python", "-m", "app.deadletters"], is_eco2=True)
    container = _get_first_container(deployment)
    command = [*container.get("command", ()), *container.get("args", ())]
    if LAUNCHER_FOLDER not in command:
        return None
    # The words before the launcher include the entrypoint, if the Deployment names one.
    return WorkerDeployment(deployment, [*command[: command.index(LAUNCHER_FOLDER) + 1], "letters"])


def _get_first_container(deployment: Object) -> Object:
    return dict(deployment["spec"]["template"]["spec"]["containers"][0])


def _choose_deployment(candidates: list[WorkerDeployment], app: str | None) -> WorkerDeployment:
    apps = sorted({candidate.app for candidate in candidates})
    matching = [name for name in apps if app in (None, name)] or [name for name in apps if name.endswith(f".{app}")]
    if len(matching) != 1:
        problem = "There are several apps" if matching else f"There is no app {app}"
        raise CliError(f"{problem}. Choose one with --app: {', '.join(matching or apps)}. For a Vhost, use --vhost.")
    best = max(
        (candidate for candidate in candidates if candidate.app == matching[0]), key=lambda candidate: candidate.rank
    )
    if not any(best.rank):
        raise CliError(f"The app {best.app} has no worker pod to run this in. Raise a Worker's replicas or minimum.")
    return best


def _build_command(workers: WorkerDeployment, arguments: Namespace) -> list[str]:
    command = [arguments.action]
    supported = ECO2_OPTIONS if workers.is_eco2 else CELERY_OPTIONS
    for name, value in select_options(arguments, supported, f"The app {workers.app}").items():
        option = format_option(name)
        command.append(option if value is True else f"{option}={value}")
    return command


def _build_exec_arguments(workers: WorkerDeployment) -> list[str]:
    """Returns the arguments with which kubectl starts the app's own command."""
    deployment = workers.deployment
    target = (f"--namespace={namespace_of(deployment)}", f"deployment/{name_of(deployment)}")
    container = f"--container={_get_first_container(deployment)['name']}"
    return ["exec", *target, container, "--", *workers.command]


def _execute_in_pod(
    cluster: ClusterClient, workers: WorkerDeployment, argv: list[str]
) -> subprocess.CompletedProcess[str]:
    """Runs the command. Its output goes straight to the terminal, so a long retry shows its progress."""
    with cluster.command() as kubectl:
        command = [*kubectl, *_build_exec_arguments(workers), *argv]
        return subprocess.run(command, stdin=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True, check=False)
