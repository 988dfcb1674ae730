"""The program of a decoder process. It prepares one photo after another, within limits that the kernel enforces.

gVisor and QEMU's emulation ignore the memory limit. A few variants exceed it below their format's pixel limit, such as
a HEIC of about 40 megapixels with 10 bits per colour and 4:2:2 or 4:4:4 chroma. Some codecs report a lack of memory as
a damaged file.

The process is not a sandbox. For example, it can read the environment of a command that is run in its container.
"""

import fcntl
import json
import os
import resource
import signal
import sys
from contextlib import suppress
from functools import partial
from io import BytesIO

from app.domain.problem import Problem
from app.photos.pictures import prepare_photo
from app.photos.pipes import OUT_OF_MEMORY, read_message, write_message

_NICENESS = 10
"""Under overload, this lets the parent still answer probes."""


def main(memory_bytes: int, cpu_seconds: float, pixel_share: float, slow_codec_seconds: float, lifeline: int) -> None:
    _end_with_parent(lifeline)
    _limit_process(memory_bytes)
    write = partial(os.write, os.dup(sys.stdout.fileno()))
    _discard_output()
    write_message(write, BytesIO())
    with suppress(EOFError):
        while True:
            photo = read_message(sys.stdin.buffer.read)
            write_message(write, BytesIO())
            signal.setitimer(signal.ITIMER_PROF, cpu_seconds)
            write_message(write, BytesIO(_prepare_reply(photo, pixel_share, slow_codec_seconds)))
            del photo


def _end_with_parent(lifeline: int) -> None:
    """Makes the kernel send SIGIO when the parent's end of this pipe closes. On Linux, that even interrupts a codec."""
    fcntl.fcntl(lifeline, fcntl.F_SETOWN, os.getpid())
    fcntl.fcntl(lifeline, fcntl.F_SETFL, os.O_ASYNC)


def _limit_process(memory_bytes: int) -> None:
    os.nice(_NICENESS)
    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))  # A core dump would contain the photo.
    # macOS rejects this limit. Only unit tests run there.
    if sys.platform == "linux":
        resource.setrlimit(resource.RLIMIT_DATA, (memory_bytes, memory_bytes))


def _discard_output() -> None:
    """A codec can print a warning for each part of a damaged file."""
    with open(os.devnull, "wb") as nowhere:
        for stream in (sys.stdout, sys.stderr):
            os.dup2(nowhere.fileno(), stream.fileno())


def _extend_cpu_limit(seconds: float) -> None:
    remaining, _ = signal.getitimer(signal.ITIMER_PROF)
    signal.setitimer(signal.ITIMER_PROF, remaining + seconds)


def _prepare_reply(photo: bytes, pixel_share: float, slow_codec_seconds: float) -> bytes:
    try:
        return prepare_photo(BytesIO(photo), pixel_share, partial(_extend_cpu_limit, slow_codec_seconds))
    except Problem as problem:
        return json.dumps([problem.status, problem.name, problem.detail, problem.cause]).encode()
    except MemoryError:
        os._exit(OUT_OF_MEMORY)


if __name__ == "__main__":
    main(int(sys.argv[1]), float(sys.argv[2]), float(sys.argv[3]), float(sys.argv[4]), int(sys.argv[5]))
