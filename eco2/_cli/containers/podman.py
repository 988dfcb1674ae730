"""Installs and configures Podman and podman-compose on a Debian machine without Docker, and loads the images.

The settings are in separate files that CONTAINERS_CONF names, so an existing Podman keeps its configuration.
"""

import fcntl
import importlib.util
import os
import shutil
import sys
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from eco2._base.errors import CliError
from eco2._base.paths import Checkout, get_cache_root
from eco2._base.processes import CommandError, command_succeeds, run
from eco2._cli.containers import oci_runtime
from eco2._cli.containers.podman_compose import BasePodmanCompose, podman_compose_command
from lab import packages
from lab.builder.building import build_application_images
from lab.builder.images import MODEL_FOR_COMPOSE, ImageBuilder
from lab.preflight import GIBIBYTE, free_bytes

SETTINGS = Path("/run/eco2-containers")
"""All checkouts share this folder. Containers that restart automatically also read it."""

PACKAGES = (*packages.IMAGE_BUILD_PACKAGES, "aardvark-dns", "iproute2", "iptables", "netavark", "podman", "runc")

COLD_DISK = 6 * GIBIBYTE
"""The space for the images, their build inputs, their unpacked copies and the model's weights."""
WARM_DISK = 1 * GIBIBYTE
"""The space that the stores and logs need at first."""
_STORAGE = Path("/var/lib/containers")

_IN_COMPOSE_FILE = ("app", "envoy", "postgres", "rabbitmq", "redis")
"""The images that compose.yaml takes from variables such as APP_IMAGE."""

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


class PodmanCompose(BasePodmanCompose):
    """podman-compose. The images are built from Debian's packages, as for the lab's nodes."""

    @contextmanager
    def prepare_images(self) -> Iterator[None]:
        _check_disk()
        with _image_lock(fcntl.LOCK_SH):
            self.load_images()
            if self.has_builtin_model:
                self.fetch_weights(self.environment["BUILTIN_MODEL_IMAGE"])
            if self._was_killed():
                self.read("down")
            yield
        with suppress(BlockingIOError), _image_lock(fcntl.LOCK_EX | fcntl.LOCK_NB):
            self._remove_old_images()

    def load_images(self) -> None:
        """Builds and loads missing images, and sets their variables for the Compose files. Raises ``CliError``."""
        with build_application_images(
            self.checkout, with_kafka=self.has_kafka, with_model=self.has_builtin_model
        ) as images:
            for name in self._images:
                self.environment[f"{name.upper().replace('-', '_')}_IMAGE"] = self._ensure_loaded(images, name)

    @property
    def _images(self) -> tuple[str, ...]:
        optional = {"kafka": self.has_kafka, MODEL_FOR_COMPOSE: self.has_builtin_model}
        return (*_IN_COMPOSE_FILE, *(name for name, is_wanted in optional.items() if is_wanted))

    def _remove_old_images(self) -> None:
        """Removes the images of earlier versions of the application, unless a container still uses them."""
        for name in self._images:
            listing = [
                "podman",
                "images",
                f"--filter=reference=localhost/eco2/{name}",
                "--format={{.Repository}}:{{.Tag}}",
            ]
            # Listing fails while another process removes an image. The next start cleans up again.
            with suppress(CommandError):
                for image in set(run(listing, environment=self.environment).split()) - set(self.environment.values()):
                    command_succeeds(["podman", "rmi", image], self.environment)

    def _was_killed(self) -> bool:
        """Returns whether Podman lists a running container whose process is gone.

        That happens if the containers were killed together with their monitors. Their hostnames would still resolve to
        unused addresses.
        """
        containers = self.read("ps", "--quiet").split()
        if not containers:
            return False
        inspect = ["podman", "inspect", "--type=container", "--format={{.State.Pid}}", *containers]
        processes = run(inspect, environment=self.environment).split()
        return any(process != "0" and not Path("/proc", process).exists() for process in processes)

    def _ensure_loaded(self, images: ImageBuilder, name: str) -> str:
        """Loads the image into Podman if needed, and returns its name."""
        archive = images.wait_for_archive(name)
        reference = images.reference(name)
        if not command_succeeds(["podman", "image", "exists", reference], self.environment):
            run(["podman", "load", "--quiet", "--input", archive], environment=self.environment)
        return reference


def ensure_podman(checkout: Checkout) -> PodmanCompose:
    """Returns podman-compose, after installing it and Podman if they are missing."""
    packages.install_missing([*PACKAGES, *([] if importlib.util.find_spec("ensurepip") else ["python3-venv"])])
    return PodmanCompose(
        engine="podman",
        command=podman_compose_command(checkout.root / "compose.yaml", checkout.root / "compose" / "debian.yaml"),
        checkout=checkout,
        environment={"CONTAINERS_CONF": str(_write_settings())},
    )


@contextmanager
def _image_lock(operation: int) -> Iterator[None]:
    """Protects images from removal until their containers exist.

    Each start holds a shared lock, and the clean-up takes an exclusive one. Raises ``BlockingIOError`` if ``operation``
    is non-blocking and the lock is held.
    """
    with (SETTINGS / "images.lock").open("w") as lock:
        fcntl.flock(lock, operation)
        yield


def _check_disk() -> None:
    """Raises ``CliError`` if a build or a store would run out of disk space."""
    needed = WARM_DISK if (get_cache_root() / "images").is_dir() else COLD_DISK
    for folder in (get_cache_root(), _STORAGE):
        free = free_bytes(folder)
        if free < needed:
            raise CliError(
                f"disk too small: {free / GIBIBYTE:.1f} GiB free for {folder}, {needed // GIBIBYTE} GiB needed"
            )


def _write_settings() -> Path:
    """Writes Podman's settings atomically, because a container may be starting at the same time."""
    SETTINGS.mkdir(exist_ok=True)
    script, runtime, configuration = (SETTINGS / name for name in ("oci_runtime.py", "runc", "containers.conf"))
    # Use the base interpreter, because a virtual environment may be deleted while the containers exist.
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
