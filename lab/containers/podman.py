"""Podman with podman-compose, on a Debian that has no container engine: installed, set up and given the images.

All of its settings stand in files of its own, by CONTAINERS_CONF: a Podman that is there already keeps the ones it has.
"""

import fcntl
import importlib.util
import os
import shutil
import sys
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from lab import packages
from lab.builder.building import building_application
from lab.builder.cache import Cache
from lab.builder.images import MODEL_FOR_COMPOSE, ImageBuilder
from lab.builder.python_environments import python_with
from lab.commands import CommandError, run, succeeds
from lab.console import say
from lab.containers import oci_runtime
from lab.containers.compose import Compose
from lab.errors import LabError
from lab.layout import Checkout, cache_root
from lab.preflight import GIBIBYTE, free_bytes

SETTINGS = Path("/run/eco2-containers")
"""The same for all checkouts: containers that are started again by themselves read it as well."""

PACKAGES = (*packages.FOR_IMAGES, "aardvark-dns", "iproute2", "iptables", "netavark", "podman", "runc")

COLD_DISK = 6 * GIBIBYTE
"""Images, what they are built from, their unpacked copies, and the model's weights."""
WARM_DISK = 1 * GIBIBYTE
"""What the stores and the logs write in the beginning."""
_STORAGE = Path("/var/lib/containers")

REQUIREMENTS = Path(__file__).with_name("requirements.lock")

_IN_COMPOSE_FILE = ("app", "envoy", "postgres", "rabbitmq", "redis")
"""Images that compose.yaml takes from the environment: APP_IMAGE and so on."""

_CONTAINERS_CONF = """\
[engine]
cgroup_manager = "cgroupfs"
events_logger = "file"
runtime = "runc"

[engine.runtimes]
runc = ["{runtime}"]

[network]
network_backend = "netavark"
# Podman's own first choice is the network of the lab's nodes.
default_subnet_pools = [{{"base" = "10.90.0.0/16", "size" = 24}}]
"""


class PodmanCompose(Compose):
    """podman-compose. The images are built from Debian's packages, as for the lab's nodes."""

    @property
    def variables(self) -> dict[str, str]:
        """With those of ``.env``, which podman-compose would read by other rules than Docker's."""
        return self.given

    @contextmanager
    def prepared(self) -> Iterator[None]:
        _check_disk()
        with _image_lock(fcntl.LOCK_SH):
            self.load_images()
            if self.has_builtin_model:
                self._fetch_weights(self.environment["BUILTIN_MODEL_IMAGE"])
            if self._was_killed():
                self.read("down")
            yield
        with suppress(BlockingIOError), _image_lock(fcntl.LOCK_EX | fcntl.LOCK_NB):
            self._forget_old_images()

    def load_images(self) -> None:
        """Build those that are missing, and name them to the compose files. Raises ``LabError``."""
        with building_application(
            self.checkout, with_kafka=self.has_kafka, with_model=self.has_builtin_model
        ) as images:
            for name in self._images:
                self.environment[f"{name.upper().replace('-', '_')}_IMAGE"] = self._loaded(images, name)

    def create(self) -> None:
        say("starting the containers ...")
        # A container that is made with its dependencies is not started again by itself while one of them has ended, as
        # those do that run once.
        self.read("up", "--no-start", "--no-deps", "--remove-orphans")

    @property
    def _images(self) -> tuple[str, ...]:
        optional = {"kafka": self.has_kafka, MODEL_FOR_COMPOSE: self.has_builtin_model}
        return (*_IN_COMPOSE_FILE, *(name for name, is_wanted in optional.items() if is_wanted))

    def _forget_old_images(self) -> None:
        """Each change of the application makes another one. Those that a container still has stay."""
        for name in self._images:
            listing = [
                "podman",
                "images",
                f"--filter=reference=localhost/eco2/{name}",
                "--format={{.Repository}}:{{.Tag}}",
            ]
            # It fails while somebody else removes one of them. The next start cleans up as well.
            with suppress(CommandError):
                for image in set(run(listing, environment=self.environment).split()) - set(self.environment.values()):
                    succeeds(["podman", "rmi", image], self.environment)

    def _was_killed(self) -> bool:
        """A container runs for Podman whose process is gone: all were killed, with those that watch them.

        Their names would still lead to addresses that nobody has.
        """
        containers = self.read("ps", "--quiet").split()
        if not containers:
            return False
        inspect = ["podman", "inspect", "--type=container", "--format={{.State.Pid}}", *containers]
        processes = run(inspect, environment=self.environment).split()
        return any(process != "0" and not Path("/proc", process).exists() for process in processes)

    def _loaded(self, images: ImageBuilder, name: str) -> str:
        """The image's name, once Podman has it."""
        archive, reference = images.archive(name), images.reference(name)
        if not succeeds(["podman", "image", "exists", reference], self.environment):
            run(["podman", "load", "--quiet", "--input", archive], environment=self.environment)
        return reference


def installed_podman(checkout: Checkout) -> PodmanCompose:
    """Podman and podman-compose, installed first where they are missing."""
    packages.install_missing([*PACKAGES, *([] if importlib.util.find_spec("ensurepip") else ["python3-venv"])])
    python = python_with(Cache(cache_root()), "podman-compose", REQUIREMENTS)
    files = [f"--file={file}" for file in (checkout.root / "compose.yaml", Path(__file__).with_name("debian.yaml"))]
    options = ("--in-pod=false", f"--env-file={os.devnull}")
    return PodmanCompose(
        engine="podman",
        command=(str(python), "-m", "podman_compose", *options, *files),
        checkout=checkout,
        environment={"CONTAINERS_CONF": str(_write_settings())},
    )


@contextmanager
def _image_lock(operation: int) -> Iterator[None]:
    """Podman keeps an image only for containers that exist. So each start shares this lock until its containers do, and
    whoever removes images has it alone. Raises ``BlockingIOError`` where ``operation`` does not wait."""
    with (SETTINGS / "images.lock").open("w") as lock:
        fcntl.flock(lock, operation)
        yield


def _check_disk() -> None:
    """Raises ``LabError`` where a build, or a store, would fail in the middle."""
    needed = WARM_DISK if (cache_root() / "images").is_dir() else COLD_DISK
    for folder in (cache_root(), _STORAGE):
        free = free_bytes(folder)
        if free < needed:
            raise LabError(
                f"disk too small: {free / GIBIBYTE:.1f} GiB free for {folder}, {needed // GIBIBYTE} GiB needed"
            )


def _write_settings() -> Path:
    """Replaces whole files: a container that starts at the same time runs and reads them too."""
    SETTINGS.mkdir(exist_ok=True)
    script, runtime, configuration = (SETTINGS / name for name in ("oci_runtime.py", "runc", "containers.conf"))
    # Not the Python of a virtual environment: that may be deleted while the containers are there.
    command = f'{Path(sys.executable).resolve()} -I -S {script} {shutil.which("runc")} "$@"'
    texts = {
        script: Path(oci_runtime.__file__).read_text(),
        runtime: f"#!/bin/sh\nexec {command}\n",
        configuration: _CONTAINERS_CONF.format(runtime=runtime),
    }
    for file, text in texts.items():
        new = file.with_name(f"{file.name}.{os.getpid()}")
        new.write_text(text)
        new.chmod(0o755)
        new.replace(file)
    return configuration
