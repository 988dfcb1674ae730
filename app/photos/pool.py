"""Shares two decoder processes among the threads that have a user's photo.

Only the main decoder has the limits for the largest photos, because two such processes would not fit into a pod. While
it is busy, photos try the spare decoder, whose limits suit an ordinary photo. A photo that fails there waits for the
main one. One client's costly photos therefore cannot occupy both decoders for long.

While the main decoder is busy, a large photo can get 429, such as a HEIC of 24 megapixels or a WebP of 12. Costly
photos from many user IDs at once can cause 429 for all photos.
"""

import threading
import time
from bisect import insort
from concurrent.futures import Future
from dataclasses import dataclass, field
from typing import IO

from app.domain.problem import Problem
from app.photos.decoder import Decoder, DecodingFailed, Limits
from app.photos.refusals import LARGE, DecoderUnavailable

MAIN_LIMITS = Limits(memory_bytes=600_000_000, cpu_seconds=6.5)
SPARE_LIMITS = Limits(memory_bytes=190_000_000, cpu_seconds=1.2, pixel_share=0.35, slow_codec_seconds=5.3)
"""Together, the memory limits leave the API 280 MB of its default 1 GiB."""


class DecodersBusy(Exception):
    """No suitable decoder became free in time."""


@dataclass(eq=False)
class _Turn:
    """A photo's place in the queue."""

    client: object
    since: float
    needs_main: bool = False
    is_costly: bool = False
    """Whether the spare decoder has worked on the photo in vain."""
    decoder: Future[Decoder] = field(default_factory=Future)


class DecoderPool:
    """It is thread-safe. A photo waits for at most ``wait_seconds``, or by default without a limit."""

    def __init__(self, wait_seconds: float | None = None) -> None:
        self._wait_seconds = wait_seconds
        self._main = Decoder(MAIN_LIMITS)
        self._spare = Decoder(SPARE_LIMITS)
        self._lock = threading.Lock()
        self._idle = {self._main, self._spare}
        self._queue: list[_Turn] = []

    def start(self) -> None:
        """Starts the processes in advance. Otherwise, each starts when a photo needs it."""
        self._main.start()
        self._spare.start()

    def close(self) -> None:
        self._main.close()
        self._spare.close()

    def check(self) -> str:
        """Returns why the main decoder cannot start, or an empty string. It may wait for that start."""
        return self._main.check()

    def backlog_seconds(self) -> float:
        """Returns the longest current wait of a photo that either decoder could take."""
        with self._lock:
            turn = self._find_turn(self._spare)
            return time.monotonic() - turn.since if turn else 0

    def prepare(self, photo: IO[bytes], client: str | None = None, since: float | None = None) -> bytes:
        """Returns the result of ``prepare_photo``. Raises ``Problem``, ``DecodersBusy`` or ``DecoderUnavailable``.

        ``since`` is the value of ``time.monotonic`` from which the wait counts.
        """
        turn = self._join_queue(_Turn(client or object(), since or time.monotonic()))
        while True:
            decoder = self._wait_for_decoder(turn)
            try:
                return decoder.prepare(photo) if decoder is self._main else decoder.prepare_once(photo)
            except (Problem, DecoderUnavailable) as error:
                is_costly = isinstance(error, DecodingFailed)
                is_final = isinstance(error, Problem) and not is_costly and error.cause != LARGE
                if decoder is self._main or is_final:
                    raise
                turn = self._join_queue(_Turn(turn.client, turn.since, needs_main=True, is_costly=is_costly))
            finally:
                with self._lock:
                    self._idle.add(decoder)
                    self._assign_decoders()

    def _join_queue(self, turn: _Turn) -> _Turn:
        with self._lock:
            insort(self._queue, turn, key=lambda queued: queued.since)
            # A client with a costly photo leaves the spare decoder to others.
            costly_clients = {queued.client for queued in self._queue if queued.is_costly}
            for queued in self._queue:
                queued.needs_main |= queued.client in costly_clients
            self._assign_decoders()
        return turn

    def _wait_for_decoder(self, turn: _Turn) -> Decoder:
        timeout = None if self._wait_seconds is None else turn.since + self._wait_seconds - time.monotonic()
        try:
            return turn.decoder.result(timeout)
        except TimeoutError:
            with self._lock:
                if turn.decoder.done():
                    return turn.decoder.result()
                self._queue.remove(turn)
            raise DecodersBusy from None

    def _assign_decoders(self) -> None:
        """Gives each idle decoder to the first photo that may use it. The caller holds the lock."""
        for decoder in (self._main, self._spare):
            if decoder in self._idle and (turn := self._find_turn(decoder)):
                self._idle.remove(decoder)
                self._queue.remove(turn)
                turn.decoder.set_result(decoder)

    def _find_turn(self, decoder: Decoder) -> _Turn | None:
        return next((turn for turn in self._queue if decoder is self._main or not turn.needs_main), None)
