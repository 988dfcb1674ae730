"""What runs in the pods of a Celery app: the command lines and variables of its workers, beat and Flower."""

from collections.abc import Sequence
from pathlib import Path, PurePosixPath

import pulumi

from ..engine.inputs import derive
from ..kubernetes.probes import METRICS, Port
from ..monitoring.tasks import FLOWER_PORT
from .arguments import Beat, Worker
from .checks import LAUNCHER_FOLDER, SCHEDULE_FOLDER
from .web import Flower

LAUNCHER = Path(__file__).with_name("launcher")
_APP = Path(__file__).parents[3] / "app"
_SHARED = ("runtime/dns.py", "deadletters/printing.py", "deadletters/reading.py", "deadletters/selection.py")
"""The launcher shares these files with the application, whose image holds only the folder ``app``."""
PROBES = Port(name="probes", number=9001)
UNBUFFERED = {"PYTHONUNBUFFERED": "1"}
WEB_VARIABLES = {**UNBUFFERED, "XDG_RUNTIME_DIR": "/tmp"}
"""gunicorn would otherwise put its control socket into the home directory, which is read-only."""
FLOWER_USER = "admin"
_DURATION_BUCKETS = "0.01,0.03,0.1,0.3,1,3,10,30,60,120,300,600,1800,3600,14400"
"""Flower's default histogram ends at 10 s."""
_STOP_SECONDS = 30
"""The time that a worker needs to shut down after its last task has finished."""


def launcher_files() -> dict[str, str]:
    files = {file.name: file for file in LAUNCHER.glob("*.py")}
    files |= {f"eco2_{Path(name).name}": _APP / name for name in _SHARED}
    return {name: file.read_text(encoding="utf-8") for name, file in sorted(files.items())}


def build_container_command(process: Worker | Beat) -> list[pulumi.Input[str]]:
    """Returns the command. It uses no shell, so Celery gets SIGTERM and finishes its tasks."""
    if isinstance(process, Beat):
        arguments: list[pulumi.Input[str]] = ["beat", f"--schedule={SCHEDULE_FOLDER}/schedule"]
    else:
        arguments = [
            "worker",
            f"--queues={','.join(process.queues)}",
            f"--pool={process.pool}",
            derive("--concurrency={}".format, process.concurrency),
            derive("--prefetch-multiplier={}".format, process.prefetch),
            "--without-gossip",
        ]
    return ["python", LAUNCHER_FOLDER, *arguments, "--loglevel=INFO", *process.options]


def build_flower_command(flower: Flower) -> list[pulumi.Input[str]]:
    """Returns the command, with limits. Flower keeps tasks in memory, and would list every worker that has ever run."""
    arguments = [f"--port={FLOWER_PORT}", "--max-tasks=10000", "--purge-offline-workers=600"]
    return ["python", LAUNCHER_FOLDER, "flower", *arguments, *flower.options]


def flower_variables(app: pulumi.Input[str], management_url: pulumi.Input[str]) -> dict[str, pulumi.Input[str]]:
    """Returns Flower's variables. Flower logs in to the management API as the user in its broker URL."""
    return {
        "CELERY_APP": app,
        "ECO2_METRICS_PORT": str(METRICS.number),
        "FLOWER_BROKER_API": derive("{}api/".format, management_url),
        "FLOWER_TASK_RUNTIME_METRIC_BUCKETS": _DURATION_BUCKETS,
        **UNBUFFERED,
    }


def flower_health_path(words: Sequence[str]) -> str:
    """Returns the path of the only page that needs no login. Flower's option ``--url-prefix`` moves it."""
    options = {name.replace("_", "-"): value for name, _, value in (word.partition("=") for word in words)}
    return str(PurePosixPath("/", options.get("--url-prefix", ""), "healthcheck"))


def build_env_variables(app: pulumi.Input[str], process: Worker | Beat) -> dict[str, pulumi.Input[str]]:
    """Returns the environment variables that are not secret."""
    limit = (
        {"ECO2_LONGEST_TASK_SECONDS": derive(str, process.longest_task_seconds)} if isinstance(process, Worker) else {}
    )
    return {"CELERY_APP": app, "ECO2_PROBES_PORT": str(PROBES.number), **UNBUFFERED, **limit}


def grace_seconds(process: Worker | Beat) -> pulumi.Input[int]:
    return derive(sum, (_STOP_SECONDS, process.longest_task_seconds if isinstance(process, Worker) else 0))
