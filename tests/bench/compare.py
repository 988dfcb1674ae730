"""Compares the CPU time per scan, by container, with that of another commit: ``make compare WITH=COMMIT``.

Both versions start as with `make run` and take turns on this machine. The load is 20 scans per second with an image
URL, a model that takes 1.5 s, and a client that polls each scan's status. Tracing is off. The application and Redis'
settings come from the other commit. The gateway, webhook-worker and the other stores come from this checkout.

To compare the CPU time of each program's startup instead, run: make compare WITH="COMMIT --start".
With --rate, it compares the highest rate of scans with a photo, as `make bench` measures it.
"""

import argparse
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from contextlib import ExitStack, closing
from functools import partial
from pathlib import Path

from eco2._base.cache import Cache
from eco2._base.paths import Checkout, get_cache_root
from eco2._cli.containers.engine import find_engine
from lab.builder.images import IMAGES, ImageBuilder
from lab.builder.tools import ToolBuilder
from tests.bench import starts
from tests.bench.pipeline import measure_highest_rate
from tests.common.clients import ROOT
from tests.common.load import Load
from tests.common.processes import group_seconds
from tests.containers.support import application
from tests.containers.support.application import Application

PER_SECOND = 20
SECONDS = 20
WARM_UP_SECONDS = 3
REST_SECONDS = 5
REDIS_SCRIPT = "compose/redis.sh"
STORES = ("rabbitmq", "redis", "postgres")
Costs = dict[str, float]
"""Milliseconds by container."""


def main() -> int:
    parser = argparse.ArgumentParser(prog="make compare WITH=", description=__doc__)
    parser.add_argument("commit", help="any name that git knows, such as HEAD or v1.2")
    parser.add_argument("--rounds", type=int, default=4, help="how often each is measured (default: 4)")
    subject = parser.add_mutually_exclusive_group()
    subject.add_argument("--start", action="store_true", help="measure each program's start instead of a scan")
    subject.add_argument("--rate", action="store_true", help="measure the highest rate instead of the CPU time")
    arguments = parser.parse_args()
    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        for name in ("old", "new"):
            (folder / name).mkdir()
        export(arguments.commit, folder)
        if arguments.start:
            unit, measures = "ms of CPU a start", startup_samplers(folder)
        elif arguments.rate:
            unit, measures = "scans a second", [partial(highest_rate, app) for app in start_both(folder, stack)]
        else:
            unit, measures = "ms of CPU a scan", [partial(costs, app, SECONDS) for app in start_both(folder, stack)]
        turns = list(zip((arguments.commit, "this checkout"), measures, strict=True))
        costs_by_name: dict[str, list[Costs]] = {name: [] for name, _ in turns}
        for number in range(arguments.rounds):
            # Alternate the order, so that a machine that slows down does not always penalise the second version.
            for name, measure in turns[:: -1 if number % 2 else 1]:
                costs_by_name[name].append(measure())
                sys.stderr.write(f"round {number + 1}, {name}: {sum(costs_by_name[name][-1].values()):.1f} {unit}\n")
    medians = {name: median_costs(rounds) for name, rounds in costs_by_name.items()}
    sys.stdout.write(table(medians, unit))
    return 0


def start_both(folder: Path, stack: ExitStack) -> tuple[Application, Application]:
    """Starts the application in ``folder`` and this checkout's, and warms them up."""
    reference, archive = image_of(folder)
    engine = find_engine(Checkout.locate_current())
    load = [engine.engine, "load", "--quiet", "--input", str(archive)]
    subprocess.run(load, env=engine.variables, check=True, stdout=subprocess.DEVNULL)
    instances = (
        Application(
            "eco2-bench-old", folder / "old", app_image=reference, redis_script=folder / REDIS_SCRIPT, for_tests=False
        ),
        Application("eco2-bench-new", folder / "new", for_tests=False),
    )
    for instance in instances:
        stack.enter_context(instance)
        costs(instance, WARM_UP_SECONDS)
    return instances


def startup_samplers(folder: Path) -> list[Callable[[], Costs]]:
    """Unpacks the image of ``folder`` and this checkout's. Returns a function for each that measures a round."""
    sources = {"old": folder, "new": ROOT}
    return [starts.UnpackedImage(image_of(root)[1], folder / name).starts for name, root in sources.items()]


def export(commit: str, folder: Path) -> None:
    """Writes a commit's ``app`` and Redis settings into ``folder``."""
    archived = subprocess.run(
        ["git", "archive", commit, "app", REDIS_SCRIPT], cwd=ROOT, check=True, stdout=subprocess.PIPE
    )
    subprocess.run(["tar", "--extract", "--directory", folder], input=archived.stdout, check=True)


def image_of(root: Path) -> tuple[str, Path]:
    """The name and the archive of the image of ``app`` in ``root``, built with this checkout's base images."""
    cache = Cache(get_cache_root())
    rows = [image for image in IMAGES if image.name in ("python", "python-builder", "app")]
    with closing(ToolBuilder(cache, [])) as tools, closing(ImageBuilder(cache, root, tools, rows)) as images:
        images.start()
        return images.reference("app"), images.wait_for_archive("app")


def costs(instance: Application, seconds: int) -> Costs:
    """Returns the CPU milliseconds per scan by container, excluding the idle load."""
    start = time.monotonic()
    before = cpu_seconds(instance)
    time.sleep(REST_SECONDS)
    at_rest = {name: (now - before[name]) / (time.monotonic() - start) for name, now in cpu_seconds(instance).items()}
    start = time.monotonic()
    before = cpu_seconds(instance)
    with instance.model.set(vision_seconds=0.5, answer_seconds=1.0):
        with Load(instance.scans, PER_SECOND, seconds) as load:
            pass
        assert not load.refused + list(load.not_completed(60).items()), "not every scan was completed"
        time.sleep(REST_SECONDS)  # let the rewards finish
    passed = time.monotonic() - start
    count = PER_SECOND * seconds
    return {
        name: (now - before[name] - passed * at_rest[name]) / count * 1000
        for name, now in cpu_seconds(instance).items()
    }


def highest_rate(instance: Application) -> Costs:
    time.sleep(2 * REST_SECONDS)  # let the other instance's rewards finish
    return {"completed": measure_highest_rate(instance.url(application.GATEWAY, 8080), instance.model)}


def cpu_seconds(instance: Application) -> Costs:
    """Returns the CPU seconds used so far, by container."""
    services = (application.GATEWAY, *application.APP_SERVICES[1:], *STORES)
    return {service: group_seconds(instance.processes(service)[0]) for service in services}


def median_costs(rounds: list[Costs]) -> Costs:
    return {name: statistics.median(sample[name] for sample in rounds) for name in rounds[0]}


def table(costs_by_name: dict[str, Costs], title: str) -> str:
    """Formats the results without negligible rows. The last column is the ratio of the second value to the first."""
    old, now = costs_by_name.values()
    rows = {name: (old[name], now[name]) for name in old if max(old[name], now[name]) >= 0.1}
    if len(old) > 1:
        rows["all"] = sum(old.values()), sum(now.values())
    lines = [f"{title:20}" + "".join(f"{name:>16}" for name in (*costs_by_name, "ratio"))]
    lines += [f"{name:20}{first:16.2f}{second:16.2f}{second / first:16.2f}" for name, (first, second) in rows.items()]
    return "\n".join(lines) + "\n"


if __name__ == "__main__":
    sys.exit(main())
