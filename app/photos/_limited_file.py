"""A file in memory that limits the work of Pillow's parsers.

They read headers and metadata in Python, and a crafted file can make them read all of it byte by byte.
"""

from io import BytesIO

_READS_MAX = 200_000
"""This is enough for the largest upload in blocks of 255 bytes, as a GIF stores its metadata."""


class LimitedFile(BytesIO):
    """Raises ``OSError`` once it has been read far more often than any real photo needs."""

    _reads = 0

    def read(self, size: int | None = -1) -> bytes:
        self._reads += 1
        if self._reads > _READS_MAX:
            raise OSError("the file needs too many reads")
        return super().read(size)
