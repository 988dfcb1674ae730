"""Decodes an AVIF in a process of its own, whose memory is limited.

Such a file may claim to have few pixels and hold hundreds of millions, which only its decoder finds out.
"""

import resource
import subprocess
import sys
from io import BytesIO

from PIL import AvifImagePlugin, Image, ImageOps

MEMORY_BYTES = 512 * 1024 * 1024
_SECONDS = 60


def as_png(avif: bytes, longest_side: int) -> bytes:
    """The picture upright and shrunk. Raises an ``OSError`` if the file is damaged or takes too much memory."""
    # By its path, since the application's own imports would take seconds.
    command = [sys.executable, "-I", __file__, str(longest_side)]
    try:
        return subprocess.run(command, input=avif, capture_output=True, check=True, timeout=_SECONDS).stdout
    except subprocess.SubprocessError as error:
        raise OSError("the AVIF cannot be decoded") from error


def _main(longest_side: int) -> None:
    resource.setrlimit(resource.RLIMIT_DATA, (MEMORY_BYTES, MEMORY_BYTES))
    AvifImagePlugin.DEFAULT_MAX_THREADS = 1  # each has memory of its own
    with Image.open(BytesIO(sys.stdin.buffer.read()), formats=["AVIF"]) as picture:
        picture.thumbnail((longest_side, longest_side), Image.Resampling.BOX)
        ImageOps.exif_transpose(picture, in_place=True)
        picture.info.clear()
        picture.save(sys.stdout.buffer, "PNG", compress_level=0)


if __name__ == "__main__":
    _main(int(sys.argv[1]))
