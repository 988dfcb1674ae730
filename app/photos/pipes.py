"""The messages between a decoder process and its parent. Each is a length, followed by that many bytes.

The child sends an empty message when it has started. The parent sends a photo. The child acknowledges it with another
empty message, and then replies with a JPEG, or with a problem in JSON. Nothing is pickled, so that a photo which takes
over a codec cannot run code in the parent.
"""

import errno
import os
from collections.abc import Callable
from typing import IO

OUT_OF_MEMORY = errno.ENOMEM
"""The exit code of a child that has reached its memory limit."""

_LENGTH_BYTES = 4
_PIECE_BYTES = 256 * 1024
_MESSAGE_BYTES_MAX = 16 * 1024 * 1024

_Read = Callable[[int], bytes]
_Write = Callable[[memoryview], int]
"""Like the system calls, these functions may transfer fewer bytes than requested."""


def write_message(write: _Write, message: IO[bytes]) -> None:
    """Copies the file in small pieces, because glibc would keep a whole photo's memory for each thread."""
    length = message.seek(0, os.SEEK_END).to_bytes(_LENGTH_BYTES)
    message.seek(0)
    _write_all(write, length + message.read(_PIECE_BYTES))
    while piece := message.read(_PIECE_BYTES):
        _write_all(write, piece)


def read_message(read: _Read) -> bytes:
    """Raises ``EOFError`` if the other process has ended."""
    length = int.from_bytes(_read_exactly(read, _LENGTH_BYTES))
    return _read_exactly(read, min(length, _MESSAGE_BYTES_MAX))


def _write_all(write: _Write, content: bytes) -> None:
    rest = memoryview(content)
    while rest:
        rest = rest[write(rest) :]


def _read_exactly(read: _Read, size: int) -> bytes:
    pieces = []
    while size:
        if not (piece := read(size)):
            raise EOFError
        pieces.append(piece)
        size -= len(piece)
    return b"".join(pieces)
