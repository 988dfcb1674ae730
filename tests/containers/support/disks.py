"""Provides a real file system whose disk a test can stall or cut off from power. It needs root and loop devices."""

import fcntl
import os
import shutil
import struct
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from eco2._base.processes import run

_BYTES = 2**30
_EXT4_IOC_SHUTDOWN = 0x8004587D
_WITHOUT_FLUSH = struct.pack("I", 2)


class Disk:
    """Replaces a folder with an ext4 file system while it is entered. The folder's files move there and back."""

    def __init__(self, folder: Path, images: Path) -> None:
        self.folder = folder
        self._image = images / "disk"

    def __enter__(self):
        with self._image.open("wb") as image:
            image.truncate(_BYTES)
        owner = self.folder.stat()
        run(("mkfs.ext4", "-q", "-d", self.folder, "-E", f"root_owner={owner.st_uid}:{owner.st_gid}", self._image))
        self._mount()
        return self

    def __exit__(self, *_):
        saved = self._image.with_name("saved")
        run(("cp", "--archive", self.folder, saved))
        run(("umount", "--lazy", self.folder))
        run(("find", self.folder, "-mindepth", "1", "-delete"))
        run(("cp", "--archive", "--no-target-directory", saved, self.folder))
        shutil.rmtree(saved)
        self._image.unlink()

    def cut_power(self) -> None:
        """Drops all writes that no fsync has covered. Every later write fails."""
        descriptor = os.open(self.folder, os.O_RDONLY)
        try:
            fcntl.ioctl(descriptor, _EXT4_IOC_SHUTDOWN, _WITHOUT_FLUSH)
        finally:
            os.close(descriptor)

    def restore_power(self) -> None:
        """Mounts a copy of the disk, because another mount namespace may still hold the dead file system."""
        run(("umount", "--lazy", self.folder))
        copy = self._image.with_name("copy")
        run(("cp", "--sparse=always", self._image, copy))
        self._image.unlink()
        self._image = copy.rename(self._image.with_suffix(".restored"))
        self._mount()

    @contextmanager
    def stalled(self) -> Iterator[None]:
        """Blocks all writes during the block."""
        run(("fsfreeze", "--freeze", self.folder))
        try:
            yield
        finally:
            run(("fsfreeze", "--unfreeze", self.folder))

    def _mount(self) -> None:
        run(("mount", "--options=loop", self._image, self.folder))
        shutil.rmtree(self.folder / "lost+found", ignore_errors=True)
