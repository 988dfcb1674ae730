"""The CPU that a scan takes, by container, beside that of another commit: ``make compare WITH=COMMIT``.

Both are started as `make run` does it, and have their turns on this machine: 20 scans a second, with a picture's
address, a model that takes 1.5 s, and a client that asks for the status of each. Neither sends traces. The other commit
is its application alone: gateway, webhook-worker and stores are this checkout's.
"""

import argparse
import statistics
import subprocess
import sys
import tempfile
import time
from contextlib import ExitStack, closing
from pathlib import Path

from lab.builder.cache import Cache
from lab.builder.images import IMAGES, ImageBuilder
from lab.builder.tools import ToolBuilder
from lab.containers.engine import find_engine
from lab.layout import Checkout, cache_root
from tests.common.clients import ROOT
from tests.common.load import Load
from tests.common.processes import group_seconds
from tests.containers import application
from tests.containers.application import Application

PER_SECOND, SECONDS = 20, 20
WARM_UP_SECONDS = 3
REST_SECONDS = 5
STORES = ("rabbitmq", "redis", "postgres")
Costs = dict[str, float]
"""Milliseconds by container."""


def main() -> int:
    parser = argparse.ArgumentParser(prog="make compare WITH=", description=__doc__)
    parser.add_argument("commit", help="any name that git knows, such as HEAD or v1.2")
    parser.add_argument("--rounds", type=int, default=4, help="how often each is measured (default: 4)")
    arguments = parser.parse_args()
    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        for name in ("old", "new"):
            (folder / name).mkdir()
        image = image_of(arguments.commit, folder)
        instances = {
            arguments.commit: Application("eco2-bench-old", folder / "old", app_image=image, for_tests=False),
            "this checkout": Application("eco2-bench-new", folder / "new", for_tests=False),
        }
        for instance in instances.values():
            stack.enter_context(instance)
            costs(instance, WARM_UP_SECONDS)
        found: dict[str, list[Costs]] = {name: [] for name in instances}
        for number in range(arguments.rounds):
            # They take turns at going first: a machine that gets slower would always count against the second.
            for name, instance in list(instances.items())[:: -1 if number % 2 else 1]:
                found[name].append(costs(instance, SECONDS))
                sys.stderr.write(f"round {number + 1}, {name}: {sum(found[name][-1].values()):.1f} ms\n")
    sys.stdout.write(table({name: middle(rounds) for name, rounds in found.items()}))
    return 0


def image_of(commit: str, folder: Path) -> str:
    """The name of a commit's application image, built with this checkout's base images."""
    archived = subprocess.run(["git", "archive", commit, "app"], cwd=ROOT, check=True, stdout=subprocess.PIPE)
    subprocess.run(["tar", "--extract", "--directory", folder], input=archived.stdout, check=True)
    cache = Cache(cache_root())
    rows = [image for image in IMAGES if image.name in ("python", "python-builder", "app")]
    with closing(ToolBuilder(cache, [])) as tools, closing(ImageBuilder(cache, folder, tools, rows)) as images:
        images.start()
        engine = find_engine(Checkout.here())
        load = [engine.engine, "load", "--quiet", "--input", images.archive("app")]
        subprocess.run(load, env=engine.variables, check=True, stdout=subprocess.DEVNULL)
        return images.reference("app")


def costs(instance: Application, seconds: int) -> Costs:
    """Of one scan. What the application takes when nobody uses it is left out."""
    began, before = time.monotonic(), taken(instance)
    time.sleep(REST_SECONDS)
    at_rest = {name: (now - before[name]) / (time.monotonic() - began) for name, now in taken(instance).items()}
    began, before = time.monotonic(), taken(instance)
    with instance.model.set(vision_seconds=0.5, answer_seconds=1.0):
        with Load(instance.scans, PER_SECOND, seconds) as load:
            pass
        assert not load.refused + list(load.not_completed(60).items()), "not every scan was completed"
        time.sleep(REST_SECONDS)  # for their rewards
    passed, count = time.monotonic() - began, PER_SECOND * seconds
    return {name: (now - before[name] - passed * at_rest[name]) / count * 1000 for name, now in taken(instance).items()}


def taken(instance: Application) -> Costs:
    """CPU seconds so far."""
    services = (application.GATEWAY, *application.OF_APP[1:], *STORES)
    return {service: group_seconds(instance.processes(service)[0]) for service in services}


def middle(rounds: list[Costs]) -> Costs:
    return {name: statistics.median(one[name] for one in rounds) for name in rounds[0]}


def table(found: dict[str, Costs]) -> str:
    """Without what takes next to nothing. The last column says how much of the first one's CPU the second one takes."""
    old, now = found.values()
    rows = {name: (old[name], now[name]) for name in old if max(old[name], now[name]) >= 0.1}
    rows["all"] = sum(old.values()), sum(now.values())
    lines = [f"{'ms of CPU a scan':20}" + "".join(f"{name:>16}" for name in (*found, "ratio"))]
    lines += [f"{name:20}{first:16.2f}{second:16.2f}{second / first:16.2f}" for name, (first, second) in rows.items()]
    return "\n".join(lines) + "\n"


if __name__ == "__main__":
    sys.exit(main())
