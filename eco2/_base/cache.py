"""Caches build results under a hash of their inputs."""

import fcntl
import hashlib
import os
import shutil
import tempfile
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from pathlib import Path

from eco2._base.console import say
from eco2._base.processes import process_exists

LAB_LOCK = "lock"
"""The build lock for compiling programs and starting the lab, which can take half an hour."""
APPLICATION_LOCK = "application.lock"
"""The build lock for the images of ``make run``. The lab shares those images, so pruning them needs both locks."""


def content_hash(*parts: str | bytes | Path) -> str:
    """Hash strings and files. For a directory, the hash covers the names and contents of its files."""
    digest = hashlib.sha256()
    for part in parts:
        for piece in _hash_inputs(part):
            digest.update(len(piece).to_bytes(8, "big"))
            digest.update(piece)
    return digest.hexdigest()


def _hash_inputs(part: str | bytes | Path) -> Iterator[bytes]:
    if isinstance(part, str):
        yield part.encode()
    elif isinstance(part, bytes):
        yield part
    elif part.is_dir():
        for path in sorted(file for file in part.rglob("*") if file.is_file() and "__pycache__" not in file.parts):
            yield str(path.relative_to(part)).encode()
            yield path.read_bytes()
    else:
        yield part.read_bytes()


class Cache:
    """A directory of entries ``<kind>/<key>/``, each of which is created atomically."""

    def __init__(self, root: Path) -> None:
        self.root = root

    def entry_path(self, kind: str, key: str) -> Path:
        """Return the entry's path, whether or not it exists."""
        return self.root / kind / key

    def ensure(self, kind: str, key: str, build: Callable[[Path], None]) -> Path:
        """Return the entry's directory. If it is missing, call ``build`` with an empty directory first."""
        entry = self.entry_path(kind, key)
        if not entry.is_dir():
            entry.parent.mkdir(parents=True, exist_ok=True)
            with self.temporary_directory() as directory:
                build(directory)
                try:
                    directory.rename(entry)
                except OSError:
                    # Another process may have built the same entry in the meantime.
                    if not entry.is_dir():
                        raise
        os.utime(entry)
        return entry

    @contextmanager
    def temporary_directory(self) -> Iterator[Path]:
        """Yield a temporary directory on the cache's file system."""
        parent = self.root / "tmp"
        parent.mkdir(parents=True, exist_ok=True)
        directory = Path(tempfile.mkdtemp(prefix=f"{os.getpid()}-", dir=parent))
        directory.chmod(0o755)
        try:
            yield directory
        finally:
            shutil.rmtree(directory, ignore_errors=True)

    @contextmanager
    def hold_build_lock(self, name: str = LAB_LOCK, *, wait: bool = True) -> Iterator[None]:
        """Hold a build lock, and remove partial results of builders that were killed.

        Without ``wait``, it raises ``BlockingIOError`` if another build holds the lock.
        """
        self.root.mkdir(parents=True, exist_ok=True)
        with (self.root / name).open("w") as lock:
            try:
                fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except BlockingIOError:
                if not wait:
                    raise
                say("waiting for another build on this machine ...")
                fcntl.flock(lock, fcntl.LOCK_EX)
            for directory in (self.root / "tmp").glob("*"):
                builder = directory.name.partition("-")[0]
                if not (builder.isdigit() and process_exists(int(builder))):
                    shutil.rmtree(directory, ignore_errors=True)
            yield

    def prune_entries(self, kind: str, keep: Iterable[str], newest: int) -> None:
        """Remove entries of a kind except those in ``keep`` and the ``newest`` most recently used others."""
        kept = set(keep)
        directory = self.root / kind
        entries = [entry for entry in directory.iterdir() if entry.name not in kept] if directory.is_dir() else []
        entries.sort(key=lambda entry: entry.stat().st_mtime, reverse=True)
        for entry in entries[newest:]:
            shutil.rmtree(entry, ignore_errors=True)
