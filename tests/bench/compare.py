"""Compares the CPU time per scan, by container, with that of another commit: ``make compare WITH=COMMIT``.

Both versions start as with `make run` and take turns on this machine. The load is 20 scans per second with an image
URL, a model that takes 1.5 s, and a client that polls each scan's status. Tracing is off. Only the application comes
from the other commit: the gateway, webhook-worker and stores come from this checkout.

To compare the CPU time of each program's startup instead, run: make compare WITH="COMMIT --start".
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
from tests.common.clients import ROOT
from tests.common.load import Load
from tests.common.processes import group_seconds
from tests.containers.support import application
from tests.containers.support.application import Application

PER_SECOND = 20
SECONDS = 20
WARM_UP_SECONDS = 3
REST_SECONDS = 5
STORES = ("rabbitmq", "redis", "postgres")
Costs = dict[str, float]
"""Milliseconds by container."""


def main() -> int:
    parser = argparse.ArgumentParser(prog="make compare WITH=", description=__doc__)
    parser.add_argument("commit", help="any name that git knows, such as HEAD or v1.2")
    parser.add_argument("--rounds", type=int, default=4, help="how often each is measured (default: 4)")
    parser.add_argument("--start", action="store_true", help="measure each program's start instead of a scan")
    arguments = parser.parse_args()
    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        for name in ("old", "new"):
            (folder / name).mkdir()
        export(arguments.commit, folder)
        measures = (startup_samplers if arguments.start else scan_samplers)(folder, stack)
        turns = list(zip((arguments.commit, "this checkout"), measures, strict=True))
        costs_by_name: dict[str, list[Costs]] = {name: [] for name, _ in turns}
        for number in range(arguments.rounds):
            # Alternate the order, so that a machine that slows down does not always penalise the second version.
            for name, measure in turns[:: -1 if number % 2 else 1]:
                costs_by_name[name].append(measure())
                sys.stderr.write(f"round {number + 1}, {name}: {sum(costs_by_name[name][-1].values()):.1f} ms\n")
    medians = {name: median_costs(rounds) for name, rounds in costs_by_name.items()}
    sys.stdout.write(table(medians, "ms of CPU a start" if arguments.start else "ms of CPU a scan"))
    return 0


def scan_samplers(folder: Path, stack: ExitStack) -> list[Callable[[], Costs]]:
    """Starts the application in ``folder`` and this checkout's. Returns a function for each that measures a round."""
    reference, archive = image_of(folder)
    engine = find_engine(Checkout.locate_current())
    load = [engine.engine, "load", "--quiet", "--input", str(archive)]
    subprocess.run(load, env=engine.variables, check=True, stdout=subprocess.DEVNULL)
    instances = (
        Application("eco2-bench-old", folder / "old", app_image=reference, for_tests=False),
        Application("eco2-bench-new", folder / "new", for_tests=False),
    )
    for instance in instances:
        stack.enter_context(instance)
        costs(instance, WARM_UP_SECONDS)
    return [partial(costs, instance, SECONDS) for instance in instances]


def startup_samplers(folder: Path, _: ExitStack) -> list[Callable[[], Costs]]:
    """Unpacks the image of ``folder`` and this checkout's. Returns a function for each that measures a round."""
    sources = {"old": folder, "new": ROOT}
    return [starts.UnpackedImage(image_of(root)[1], folder / name).starts for name, root in sources.items()]


def export(commit: str, folder: Path) -> None:
    """Writes a commit's ``app`` into ``folder``."""
    archived = subprocess.run(["git", "archive", commit, "app"], cwd=ROOT, check=True, stdout=subprocess.PIPE)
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
    rows["all"] = sum(old.values()), sum(now.values())
    lines = [f"{title:20}" + "".join(f"{name:>16}" for name in (*costs_by_name, "ratio"))]
    lines += [f"{name:20}{first:16.2f}{second:16.2f}{second / first:16.2f}" for name, (first, second) in rows.items()]
    return "\n".join(lines) + "\n"


if __name__ == "__main__":
    sys.exit(main())
