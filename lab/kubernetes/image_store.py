"""Unpacks images once, and gives them to every node as hard links.

A store is a containerd root directory with the images. Unpacked images are never modified, so nodes can share their
files. Only containerd's databases are copied.
"""

import os
import shutil
import subprocess
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from eco2._base.cache import Cache, content_hash
from eco2._base.parallel import run_in_parallel
from eco2._base.processes import run
from lab.kubernetes.probes import check_ready
from lab.kubernetes.process import wait_until

_START_SECONDS = 20
_STOP_SECONDS = 20
_KEPT_STORES = 2
_KIND = "stores"


@dataclass(frozen=True)
class ImageStore:
    """Prepared stores in the cache."""

    cache: Cache
    containerd: Path
    ctr: Path

    def ensure_store(self, images: Mapping[str, Path]) -> Path:
        """Return the store with exactly these images (reference → archive)."""
        key = content_hash(repr(sorted(images)), repr(self.containerd))
        return self.cache.ensure(_KIND, key, lambda directory: self._build_store(directory, images)) / "root"

    def prune_old_stores(self) -> None:
        """Remove all but the most recent stores. Nodes keep their hard links."""
        self.cache.prune_entries(_KIND, [], _KEPT_STORES)

    def add_missing(self, socket: Path, images: Mapping[str, Path]) -> list[str]:
        """Import the images that a running containerd lacks, by tag and by digest; returns their references."""
        present = self.list_image_digests(socket)
        missing = [reference for reference in images if reference not in present]
        run_in_parallel(
            lambda name: self._run_ctr_images(socket, "import", "--local", images[name]), missing, at_once=2
        )
        for reference, digest in self.list_image_digests(socket).items():
            # The list also has image IDs. A name derived from one would keep a pulled image from starting.
            if reference in images and digest_reference(reference, digest) not in present:
                self._run_ctr_images(socket, "tag", reference, digest_reference(reference, digest))
        return missing

    def list_image_digests(self, socket: Path) -> dict[str, str]:
        """Return the digest of each image in a running containerd, by each of its names."""
        return parse_digests(self._run_ctr_images(socket, "list"))

    def _build_store(self, directory: Path, images: Mapping[str, Path]) -> None:
        root = directory / "root"
        stores = (self.cache.root / _KIND).glob("*")
        if newest := max(stores, key=lambda store: store.stat().st_mtime, default=None):
            clone_image_store(newest / "root", root)
        with self._running_containerd(directory) as socket:
            present = self.list_image_digests(socket)
            wanted = {*images, *(digest_reference(name, present[name]) for name in images if name in present)}
            stale = [name for name in present if name not in wanted]
            if stale:
                self._run_ctr_images(socket, "remove", "--sync", *stale)
            self.add_missing(socket, images)

    @contextmanager
    def _running_containerd(self, directory: Path) -> Iterator[Path]:
        with self.cache.temporary_directory() as state:
            socket = state / "containerd.sock"
            configuration = state / "containerd.toml"
            configuration.write_text(_build_containerd_config(directory / "root", state, socket))
            with (state / "log").open("wb") as log:
                command = ["unshare", "--mount", str(self.containerd), "--config", str(configuration)]
                daemon = subprocess.Popen(command, stdout=log, stderr=log, start_new_session=True)
            try:
                wait_until(lambda: check_ready(f"unix:{socket}"), _START_SECONDS, "containerd that unpacks the images")
                yield socket
            finally:
                daemon.terminate()
                daemon.wait(_STOP_SECONDS)

    def _run_ctr_images(self, socket: Path, *arguments: str | Path) -> str:
        return run([self.ctr, "--address", socket, "--namespace", "k8s.io", "images", *arguments])


def digest_reference(reference: str, digest: str) -> str:
    """Return the untagged name under which containerd looks up an image by digest."""
    return f"{strip_tag_and_digest(reference)}@{digest}"


def strip_tag_and_digest(reference: str) -> str:
    """Return an image's name without its tag and digest."""
    path, slash, name = reference.partition("@")[0].rpartition("/")
    return path + slash + name.partition(":")[0]


def parse_digests(listing: str) -> dict[str, str]:
    """Parse the output of `ctr images list` into digests by name."""
    return {fields[0]: fields[2] for line in listing.splitlines()[1:] if (fields := line.split())}


def clone_image_store(store: Path, root: Path) -> None:
    """Make ``root`` a containerd root directory with the store's images."""
    root.parent.mkdir(parents=True, exist_ok=True)
    same_file_system = os.stat(store).st_dev == os.stat(root.parent).st_dev
    run(["cp", "--archive", *(["--link"] if same_file_system else []), store, root])
    for database in root.glob("io.*/*.db"):
        copy = database.with_suffix(".copy")
        shutil.copy2(database, copy)
        copy.replace(database)


def _build_containerd_config(root: Path, state: Path, socket: Path) -> str:
    return f"""\
version = 3
root = "{root}"
state = "{state}/state"
disabled_plugins = ["io.containerd.cri.v1.images", "io.containerd.cri.v1.runtime", "io.containerd.grpc.v1.cri"]

[grpc]
  address = "{socket}"

[plugins.'io.containerd.nri.v1.nri']
  disable = true

[plugins.'io.containerd.internal.v1.opt']
  path = "{state}/opt"
"""
