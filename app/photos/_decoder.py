"""Starts a decoder process, gives it photos, and replaces it when one of them ends it."""

import fcntl
import json
import logging
import os
import signal
import subprocess
import sys
from contextlib import suppress
from dataclasses import astuple, dataclass
from http import HTTPStatus
from pathlib import Path
from typing import IO, cast

from app.domain.problem import Problem
from app.photos._pipes import OUT_OF_MEMORY, read_message, write_message
from app.photos.jpeg import JPEG
from app.photos.refusals import DAMAGED, too_many_pixels_error, unusable_image_error

_INHERITED_VARIABLES = ("LD_LIBRARY_PATH", "PYTHONDONTWRITEBYTECODE")
"""All other variables are withheld, because they may hold secrets."""
_ALLOCATOR = {
    "PILLOW_BLOCKS_MAX": "2",
    "MALLOC_MMAP_THRESHOLD_": "8000000",
    "MALLOC_TRIM_THRESHOLD_": "24000000",
    "MALLOC_ARENA_MAX": "1",
    "GLIBC_TUNABLES": "glibc.pthread.stack_cache_size=0",
}
"""A child keeps an ordinary photo's memory for the next one, which saves a quarter of the CPU time, and no more."""
_PIPE_BYTES = 1024 * 1024
"""Most photos fit into a pipe of this size, so the two processes need not take turns."""

logger = logging.getLogger(__name__)


@dataclass(frozen=True)
class Limits:
    memory_bytes: int
    """The limit of the whole process, including Python."""
    cpu_seconds: float
    """The limit for each photo."""
    pixel_share: float = 1
    """A photo above this share of its format's pixel limit is declined at once, because it would probably not fit."""


class DecoderEnded(Problem):
    """The photo has exceeded a limit, or the process has crashed."""


class Decoder:
    """One child process at a time. Only one thread at a time may call ``prepare``."""

    def __init__(self, limits: Limits) -> None:
        self._limits = limits
        self._child: _Child | None = None
        self._is_closed = False

    def start(self) -> None:
        """Starts the process in advance. Otherwise, the first photo starts it."""
        if not self._is_closed:
            self._child = _Child(self._limits)

    def close(self) -> None:
        self._is_closed = True
        if self._child:
            self._child.stop()

    def prepare(self, photo: IO[bytes]) -> bytes:
        """Returns the result of ``prepare_photo``. Raises ``Problem``."""
        child = self._send_photo(photo)
        try:
            reply = read_message(child.replies)
        except EOFError:
            problem = self._explain_exit(child.stop())
            logger.warning("replacing a decoder process: %s", problem.detail)
            self.start()
            raise DecoderEnded(**vars(problem)) from None
        if reply.startswith(JPEG):
            return reply
        status, name, detail, cause = json.loads(reply)
        raise Problem(HTTPStatus(status), name, detail, cause)

    def _send_photo(self, photo: IO[bytes]) -> "_Child":
        """Returns a child that has accepted the photo. One that has died while it was idle costs no photo."""
        if self._child:
            if self._child.accepts(photo):
                return self._child
            self._child.stop()
        self.start()
        if self._child and self._child.accepts(photo):
            return self._child
        raise RuntimeError("the decoder process did not start; its error is above")

    def _explain_exit(self, code: int) -> Problem:
        if code == OUT_OF_MEMORY:
            megabytes = self._limits.memory_bytes // 1_000_000
            return too_many_pixels_error(f"Decoding the photo needs more than {megabytes} MB of memory")
        if code == -signal.SIGPROF:
            return too_many_pixels_error(f"Decoding the photo takes more than {self._limits.cpu_seconds} s of CPU time")
        reason = signal.strsignal(-code) if code < 0 else f"exit code {code}"
        return unusable_image_error(DAMAGED, f"The decoder crashed on this photo ({reason}). The file may be damaged.")


class _Child:
    def __init__(self, limits: Limits) -> None:
        lifeline, held_end = os.pipe()
        self._lifeline = open(held_end, "wb")  # noqa: SIM115
        arguments = map(str, (*astuple(limits), lifeline))
        try:
            self._process = subprocess.Popen(
                [sys.executable, "-m", "app.photos._child", *arguments],
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                pass_fds=[lifeline],
                cwd=Path(__file__).parents[2],
                env=_ALLOCATOR | {name: os.environ[name] for name in _INHERITED_VARIABLES if name in os.environ},
                # A signal for the parent's process group must not interrupt the photos that the parent still finishes.
                process_group=0,
            )
        finally:
            os.close(lifeline)
        self._photos = cast(IO[bytes], self._process.stdin)
        self.replies = cast(IO[bytes], self._process.stdout)
        if sys.platform == "linux":
            with suppress(PermissionError):  # The user's quota for pipes is used up.
                for pipe in (self._photos, self.replies):
                    fcntl.fcntl(pipe, fcntl.F_SETPIPE_SZ, _PIPE_BYTES)

    def accepts(self, photo: IO[bytes]) -> bool:
        try:
            write_message(self._photos, photo)
            read_message(self.replies)
        except (BrokenPipeError, EOFError):
            return False
        return True

    def stop(self) -> int:
        """Kills the process unless it has ended, and returns its exit code."""
        self._process.kill()
        for pipe in (self._photos, self.replies, self._lifeline):
            with suppress(BrokenPipeError):
                pipe.close()
        return self._process.wait()
