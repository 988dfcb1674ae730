"""Gives photos to a decoder process, and replaces that process so that no file affects a later photo.

A process is reused, because a new one costs the CPU time of several photos. It is replaced when a codec has failed in
it, or when its memory has grown. A failure that earlier files might have caused is checked in a new process.
"""

import json
import logging
import signal
import threading
from contextlib import suppress
from dataclasses import astuple, dataclass
from http import HTTPStatus
from typing import IO

from app.domain.problem import Problem
from app.photos.jpeg import JPEG
from app.photos.pipes import OUT_OF_MEMORY
from app.photos.process import DecoderProcess
from app.photos.refusals import DAMAGED, DecoderUnavailable, too_many_pixels_error, unusable_image_error

_GROWTH_BYTES_MAX = 100_000_000
"""This is more than the allocators keep for the next photo."""
_CRASHES = {-signal.SIGSEGV, -signal.SIGBUS, -signal.SIGABRT, -signal.SIGFPE, -signal.SIGILL}
"""The exit codes that a file can cause in a codec. Other signals come from outside."""

logger = logging.getLogger(__name__)


@dataclass(frozen=True)
class Limits:
    memory_bytes: int
    """The limit of the whole process, including Python."""
    cpu_seconds: float
    """The limit for each photo."""
    pixel_share: float = 1
    """A photo above this share of its format's pixel limit is declined at once, because it would probably not fit."""
    slow_codec_seconds: float = 0
    """The CPU time that a HEIC or AVIF gets in addition, once its header has been accepted."""


@dataclass(eq=False)
class DecodingFailed(Problem):
    """The photo has exceeded a limit, or a codec has failed on it. Most codecs report a lack of memory as damage."""

    is_certain: bool = True
    """False if something other than the photo may be the cause."""


class Decoder:
    """One child process at a time. It is thread-safe."""

    def __init__(self, limits: Limits) -> None:
        self._limits = limits
        self._lock = threading.Lock()
        self._child: DecoderProcess | None = None
        self._is_closed = False
        self._fault = "the decoder process has not started yet"

    def start(self) -> None:
        """Starts the process in advance. Otherwise, the first photo or check starts it."""
        with self._lock:
            self._start_child()

    def close(self) -> None:
        self._is_closed = True
        if child := self._child:
            child.kill()
        with self._lock:
            self._stop_child()

    def check(self) -> str:
        """Starts a process unless one is ready. Returns why that has failed, or an empty string."""
        if self._lock.acquire(blocking=False):
            try:
                with suppress(DecoderUnavailable):
                    self._ensure_child()
            finally:
                self._lock.release()
        return self._fault

    def prepare(self, photo: IO[bytes]) -> bytes:
        """Returns the result of ``prepare_photo``. Raises ``Problem`` or ``DecoderUnavailable``."""
        try:
            return self.prepare_once(photo)
        except DecodingFailed as failure:
            if failure.is_certain:
                raise
        return self.prepare_once(photo)

    def prepare_once(self, photo: IO[bytes]) -> bytes:
        """Like ``prepare``, but does not check an uncertain failure in a new process."""
        with self._lock:
            child = self._send_photo(photo)
            try:
                return self._receive_jpeg(child)
            except (DecodingFailed, DecoderUnavailable):
                self._stop_child()
                raise
            finally:
                if self._child and (grown_bytes := self._child.grown_bytes) > _GROWTH_BYTES_MAX:
                    logger.warning("replacing a decoder process that has grown by %d bytes", grown_bytes)
                    self._stop_child()
                self._start_child()

    def _send_photo(self, photo: IO[bytes]) -> DecoderProcess:
        """Returns a child that has accepted the photo. One that has failed while it was idle costs no photo."""
        for _ in range(2):
            child = self._ensure_child()
            if child.accepts(photo):
                return child
            self._stop_child()
        raise DecoderUnavailable("the decoder process does not accept photos")

    def _receive_jpeg(self, child: DecoderProcess) -> bytes:
        is_first = child.photos == 1
        try:
            reply = child.read_reply()
        except EOFError:
            code = child.close()
            logger.warning("a decoder process has ended during a photo (%s)", _describe_exit(code))
            raise self._explain_exit(code, is_first) from None
        if reply.startswith(JPEG):
            return reply
        status, name, detail, cause = json.loads(reply)
        if cause == DAMAGED:
            raise DecodingFailed(HTTPStatus(status), name, detail, cause, is_certain=is_first)
        raise Problem(HTTPStatus(status), name, detail, cause)

    def _explain_exit(self, code: int, is_first: bool) -> Exception:
        if code == OUT_OF_MEMORY:
            megabytes = self._limits.memory_bytes // 1_000_000
            problem = too_many_pixels_error(f"Decoding the photo needs more than {megabytes} MB of memory")
            return DecodingFailed(**vars(problem), is_certain=is_first)
        if code == -signal.SIGPROF:
            seconds = self._limits.cpu_seconds
            problem = too_many_pixels_error(f"Decoding the photo takes more than {seconds} s of CPU time")
            return DecodingFailed(**vars(problem))
        if code in _CRASHES:
            detail = f"The decoder crashed on this photo ({_describe_exit(code)}). The file may be damaged."
            return DecodingFailed(**vars(unusable_image_error(DAMAGED, detail)), is_certain=False)
        return DecoderUnavailable(f"the decoder process was interrupted ({_describe_exit(code)})")

    def _ensure_child(self) -> DecoderProcess:
        if not (self._child and self._child.is_ready()):
            self._stop_child()
            self._start_child()
            if not self._child:
                raise DecoderUnavailable(self._fault)
            if not self._child.is_ready():
                self._fault = f"the decoder process did not start ({_describe_exit(self._child.close())})"
                self._child = None
                logger.error("%s; its error, if any, is above", self._fault)
                raise DecoderUnavailable(self._fault)
        self._fault = ""
        return self._child

    def _start_child(self) -> None:
        if self._is_closed:
            self._fault = "the decoder has been shut down"
        elif not self._child:
            try:
                self._child = DecoderProcess(astuple(self._limits))
            except OSError as error:
                self._fault = f"the decoder process did not start ({error})"
                logger.error("%s", self._fault)

    def _stop_child(self) -> None:
        if self._child:
            self._child.close()
            self._child = None


def _describe_exit(code: int) -> str | None:
    return signal.strsignal(-code) if code < 0 else f"exit code {code}"
