"""Compares how soon `eco2 deploy --image` changes the cluster: ``python -m tests.bench.deploys [COMMIT]``.

It replaces this machine's lab with an empty one. Each version is installed as a package, and deploys its own stack of
the Celery template. The versions then take turns at changing the image. The clock stops when the API server shows the
new image in a Deployment. CPU time includes Pulumi, its plugins and kubectl, but not the cluster.
"""

import argparse
import ctypes
import os
import statistics
import subprocess
import time
from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass, replace
from itertools import cycle, islice
from pathlib import Path
from threading import Thread
from typing import NamedTuple

from eco2._base.console import say
from lab.kubernetes.nodes import REGISTRY
from lab.pulumi.program import PLAIN_SDK
from tests.bench.previews import PR_SET_CHILD_SUBREAPER
from tests.cluster.new_user import ManifestServer, NewUser, create_new_user, empty_lab, shared_folder
from tests.common.package import Package, build_wheel
from tests.common.releases import LAST_RELEASE, Release


class Seconds(NamedTuple):
    wall: float
    cpu: float


@dataclass(frozen=True)
class Version:
    user: NewUser
    stack: str

    def run(self, command: str) -> str:
        """Runs a command with Pulumi's SDK as users have it, with cached bytecode and without the lab's tuning."""
        variables = f"{PLAIN_SDK}=true PYTHONDONTWRITEBYTECODE="
        return self.user.run_shell(f"{variables} {command} --stack {self.stack}", "shop").stdout

    def set_up(self, options: str) -> str:
        """Returns the stack's image."""
        flags = self.user.image_flags("postgres", "prometheus", "gateway")
        self.run(f"eco2 setup --yes --registry {REGISTRY}/own {flags} {options}")
        return self.run("pulumi config get image").strip()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("commit", nargs="?", default=str(LAST_RELEASE), help="default: the last release")
    parser.add_argument("--rounds", type=int, default=3, help="how often each is measured (default: 3)")
    arguments = parser.parse_args()
    with shared_folder() as folder, empty_lab(folder), ManifestServer() as manifests:
        user = create_new_user(folder, manifests)
        current = Version(user, "dev")
        earlier = Version(install_commit(user, Release(arguments.commit), folder / "earlier"), "earlier")
        images = deploy_stacks(current, earlier)
        compare({arguments.commit: earlier, "this checkout": current}, islice(cycle(images), arguments.rounds))


def install_commit(user: NewUser, commit: Release, folder: Path) -> NewUser:
    """Returns the same user with that commit's package, on the same Python."""
    folder.mkdir()
    python = (user.package.environment / "bin/python").resolve()
    package = Package(folder, build_wheel(folder, commit.root), str(python))
    profile = folder / "profile"
    profile.write_text(user.profile.read_text().replace(str(user.package.environment), str(package.environment)))
    return replace(user, package=package, profile=profile)


def deploy_stacks(current: Version, earlier: Version) -> Sequence[str]:
    """Returns two images. Both stacks run the second."""
    for version in (current, earlier):
        version.user.run_shell("eco2 init shop --example celery")
    for file in ("Pulumi.{}.yaml", "policies/{}.json"):
        earlier.user.run_shell(f"cp {file.format('dev')} {file.format(earlier.stack)}", "shop")
    first = current.set_up("")
    current.user.run_shell("echo '# The second version.' >> shop/app/tasks.py")
    second = current.set_up("--rebuild")
    current.run(f"eco2 deploy --image {second}")
    earlier.set_up(f"--app-image {second}")
    earlier.run(f"eco2 deploy --image {second}")
    return first, second


def compare(versions: dict[str, Version], images: Iterable[str]) -> None:
    # Adopt the plugins that Pulumi leaves behind, so that their CPU time counts too.
    ctypes.CDLL(None).prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)
    results: dict[str, list[Seconds]] = {name: [] for name in versions}
    order = list(versions)
    for image in images:
        for name in order:
            results[name].append(measure(versions[name], image))
            _show(name, results[name][-1:])
        order.reverse()
    say("Medians until the first change:")
    for name, runs in results.items():
        _show(name, runs)


def measure(version: Version, image: str) -> Seconds:
    ends = []

    def record_first_change(lines: Iterator[str]) -> None:
        if any(image in line for line in lines):
            ends.append(_read_clocks())

    with _watch_deployments(version) as lines:
        Thread(target=record_first_change, args=[lines], daemon=True).start()
        start = _read_clocks()
        version.run(f"eco2 deploy --image {image}")
    [end] = ends
    return Seconds(end.wall - start.wall, end.cpu - start.cpu)


@contextmanager
def _watch_deployments(version: Version) -> Iterator[Iterator[str]]:
    namespace = f"shop-{version.stack}".removesuffix("-dev")
    command = f"source {version.user.profile} && exec kubectl get deployments -n {namespace} --watch --output=wide"
    with subprocess.Popen(["bash", "-c", command], stdout=subprocess.PIPE, text=True) as kubectl:
        try:
            assert kubectl.stdout.readline(), "kubectl has listed no Deployments"
            yield kubectl.stdout
        finally:
            kubectl.kill()


def _read_clocks() -> Seconds:
    return Seconds(time.monotonic(), _count_ticks(os.getpid()) / os.sysconf("SC_CLK_TCK"))


def _count_ticks(pid: int) -> int:
    """Returns the CPU time of a process and of its running and finished descendants."""
    ticks = 0
    with suppress(OSError):
        fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
        # These fields are utime, stime, cutime and cstime.
        ticks += sum(map(int, fields[11:15]))
        for thread in Path(f"/proc/{pid}/task").iterdir():
            with suppress(OSError):
                ticks += sum(_count_ticks(int(child)) for child in (thread / "children").read_text().split())
    return ticks


def _show(name: str, runs: Sequence[Seconds]) -> None:
    wall = statistics.median(run.wall for run in runs)
    cpu = statistics.median(run.cpu for run in runs)
    say(f"{name:16}{wall:6.1f} s wall time {cpu:6.1f} s CPU time")


if __name__ == "__main__":
    main()
