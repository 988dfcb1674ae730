"""The messages between a decoder process and its parent. Each is a length, followed by that many bytes.

The parent sends a photo. The child acknowledges it with an empty message, and then replies with a JPEG, or with a
problem in JSON. Nothing is pickled, so that a photo which takes over a codec cannot run code in the parent.
"""

import errno
import os
import shutil
from typing import IO

OUT_OF_MEMORY = errno.ENOMEM
"""The exit code of a child that has reached its memory limit."""

_LENGTH_BYTES = 4
_PIECE_BYTES = 256 * 1024
_MESSAGE_BYTES_MAX = 16 * 1024 * 1024


def write_message(pipe: IO[bytes], message: IO[bytes]) -> None:
    """Copies the file in small pieces, because glibc would keep a whole photo's memory for each thread."""
    pipe.write(message.seek(0, os.SEEK_END).to_bytes(_LENGTH_BYTES))
    message.seek(0)
    shutil.copyfileobj(message, pipe, _PIECE_BYTES)
    pipe.flush()


def read_message(pipe: IO[bytes]) -> bytes:
    """Raises ``EOFError`` if the other process has ended."""
    length = int.from_bytes(_read_exactly(pipe, _LENGTH_BYTES))
    return _read_exactly(pipe, min(length, _MESSAGE_BYTES_MAX))


def _read_exactly(pipe: IO[bytes], size: int) -> bytes:
    content = pipe.read(size)
    if len(content) < size:
        raise EOFError
    return content
