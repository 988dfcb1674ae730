"""Measures what a backlog costs while the model refuses it: ``python -m tests.bench.model_outage COMMIT``.

One scan-worker from the commit, and then one from this checkout, gets scans with photos. The costs are measured after
each scan has been told to wait. Then the model returns, and the times count until each scan's first accepted call.
It needs Linux and root, to read the CPU times.
"""

import argparse
import math
import statistics
import tempfile
import time
from collections.abc import Callable
from contextlib import redirect_stdout
from functools import partial
from io import StringIO
from pathlib import Path

import httpx
from amqp import Message

from app.state.record import task_key
from eco2._base.console import say
from tests.bench.backlog import Figures, publish_copies, take_template
from tests.bench.model_alerts import count_waits
from tests.common.clients import ROOT, wait_for
from tests.common.processes import group_seconds, process_seconds
from tests.common.releases import Release
from tests.containers.support.application import APP_SERVICES, GATEWAY, WEBHOOKS, WORKER, Application, instance_name
from tests.containers.support.fragile_model import FragileModel, Front
from tests.containers.support.local_services import run_locally

TIMEOUT_SECONDS = 600


def measure(application: Application, template: Message, root: Path, arguments: argparse.Namespace) -> Figures:
    with (
        httpx.Client(base_url=application.url("model", 8000), timeout=30) as stand_in,
        FragileModel(stand_in) as model,
        redirect_stdout(StringIO()),  # The worker prints its log when it stops.
        run_locally(application, WORKER, root, MODEL_BASE_URL=model.url) as worker,
        application.redis() as store,
    ):
        model.reset(Front.NOTHING, call_seconds=1)
        model.refuse(arguments.status, math.inf)
        scan_ids = publish_copies(application, template, arguments.scans)

        def wait_for_all(what: str, has_happened: Callable[[str], object]) -> None:
            for scan_id in scan_ids:
                wait_for(what, partial(has_happened, task_key(scan_id)), TIMEOUT_SECONDS, every_seconds=1)

        wait_for_all("the scans to wait", lambda key: store.hexists(key, "waiting"))
        broker, redis = (application.processes(service)[0] for service in ("rabbitmq", "redis"))
        counters = {
            "calls per minute": lambda: model.refused,
            "waits per minute": lambda: count_waits(worker),
            "worker, CPU s per minute": lambda: process_seconds(worker.process.pid),
            "broker, CPU s per minute": lambda: group_seconds(broker),
            "Redis, CPU s per minute": lambda: group_seconds(redis),
        }
        figures = _measure_per_minute(counters, arguments.seconds)
        model.refuse(0, seconds=0)
        returned = time.monotonic()
        wait_for_all("the scans to complete", lambda key: store.hget(key, "status") == "completed")
        completed = time.monotonic() - returned
    resumed = {call.scan: call.start - returned for call in reversed(model.calls) if call.scan}.values()
    return figures | {
        "first scan resumes, s": min(resumed),
        "median scan resumes, s": statistics.median(resumed),
        "last scan resumes, s": max(resumed),
        "all have completed, s": completed,
    }


def _measure_per_minute(counters: dict[str, Callable[[], float]], seconds: float) -> Figures:
    before = {name: read() for name, read in counters.items()}
    time.sleep(seconds)
    return {name: (read() - before[name]) * 60 / seconds for name, read in counters.items()}


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m tests.bench.model_outage", description=__doc__)
    parser.add_argument("commit", help="any name that git knows")
    parser.add_argument("--scans", type=int, default=2000, help="the size of the backlog (default: 2000)")
    parser.add_argument("--status", type=int, default=503, help="the status of the refusals (default: 503)")
    parser.add_argument("--seconds", type=int, default=130, help="how long the costs are measured (default: 130)")
    arguments = parser.parse_args()
    release = Release(arguments.commit)
    with (
        tempfile.TemporaryDirectory() as folder,
        Application(instance_name("outage"), Path(folder), for_tests=False) as application,
    ):
        template = take_template(application)
        application.stop(GATEWAY, WEBHOOKS, *APP_SERVICES[1:], "postgres")
        application.model.call_control_api(vision_seconds=0, answer_seconds=0)
        before, after = (measure(application, template, root, arguments) for root in (release.root, ROOT))
    say(f"{'':26}{release!s:>10}{'checkout':>10}{'ratio':>8}")
    for name, value in before.items():
        say(f"{name:26}{value:10.1f}{after[name]:10.1f}{after[name] / value:8.2f}")


if __name__ == "__main__":
    main()
