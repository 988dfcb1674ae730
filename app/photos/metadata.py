"""Splits a photo into its picture and its EXIF data before it is decoded.

Phones and editors write metadata that breaks decoders: values of the wrong type, colour profiles of several megabytes
and truncated segments. Viewers display such photos, so the API must accept them too.
"""

import re
import struct
from collections.abc import Iterator
from itertools import islice

from app.photos.jpeg import JPEG, SCAN

PNG = b"\x89PNG\r\n\x1a\n"

_PIECES_MAX = 50_000
"""Real photos have far fewer segments or chunks."""
_JPEG_HEAD_BYTES = 1_000_000
"""The limit of a JPEG's tables and other headers, without its metadata. They normally have less than a kilobyte."""

_JPEG_SEGMENT = re.compile(rb"\xff([\xc0-\xcf\xda-\xfe])(..)", re.DOTALL)
_JPEG_NOTES = frozenset({0xC8, *range(0xE1, 0xEE), *range(0xEF, 0xFF)})
"""Application segments, extensions and comments.

The JFIF (E0) and Adobe (EE) segments are kept: they define the colour encoding.
"""
_JPEG_EXIF = b"Exif\0\0"

_PNG_CHUNK = struct.Struct(">I4s")
_PNG_CHECKSUM_BYTES = 4
_PNG_PICTURE = frozenset({b"IHDR", b"PLTE", b"tRNS", b"IDAT", b"IEND"})

_AVIF_EXIF = re.compile(rb"(infe[\2\3].{3}(?:.{4}|.{6}))Exif", re.DOTALL)
"""Matches the item info entry of the EXIF item: version, flags, id, protection index and type."""


def split_metadata(photo: bytes) -> tuple[bytes, bytes]:
    """Returns the file without metadata, and its EXIF data. Other formats than JPEG, PNG and AVIF are unchanged.

    Raises ``ValueError`` if the file has so many parts that decoding them would be slow.
    """
    if photo.startswith(JPEG):
        return _join_segments(_iter_jpeg_segments(photo))
    if photo.startswith(PNG):
        return _join_segments(_iter_png_chunks(photo))
    if photo[4:8] == b"ftyp":
        # The decoder reads the orientation from another box, and skips items of an unknown type.
        return _AVIF_EXIF.sub(rb"\1skip", photo), b""
    return photo, b""


def _join_segments(pieces: Iterator[tuple[bytes, bytes]]) -> tuple[bytes, bytes]:
    """Joins the pieces of the picture, and keeps the first EXIF data."""
    first_pieces = list(islice(pieces, _PIECES_MAX + 1))
    if len(first_pieces) > _PIECES_MAX:
        raise ValueError("the file has too many parts")
    return b"".join(picture for picture, _ in first_pieces), next((exif for _, exif in first_pieces if exif), b"")


def _iter_jpeg_segments(photo: bytes) -> Iterator[tuple[bytes, bytes]]:
    """Yields each segment's share of the picture and of the EXIF data. Like a decoder, it skips bytes between them."""
    offset = 2
    head_bytes = 0
    yield photo[:offset], b""
    while segment := _JPEG_SEGMENT.search(photo, offset):
        kind = segment[1][0]
        offset = max(segment.end(), segment.start(2) + int.from_bytes(segment[2], "big"))
        if kind in _JPEG_NOTES:
            is_exif = photo.startswith(_JPEG_EXIF, segment.end())
            yield b"", photo[segment.end() + len(_JPEG_EXIF) : offset] if is_exif else b""
            continue
        head_bytes += offset - segment.start()
        if head_bytes > _JPEG_HEAD_BYTES:
            raise ValueError("the JPEG's headers are too large")
        yield photo[segment.start() : offset], b""
        if kind == SCAN:
            break
    yield photo[offset:], b""


def _iter_png_chunks(photo: bytes) -> Iterator[tuple[bytes, bytes]]:
    """Yields each chunk's share of the picture and of the EXIF data."""
    offset = len(PNG)
    yield photo[:offset], b""
    while offset + _PNG_CHUNK.size <= len(photo):
        length, kind = _PNG_CHUNK.unpack_from(photo, offset)
        start = offset
        offset += _PNG_CHUNK.size + length + _PNG_CHECKSUM_BYTES
        picture = photo[start:offset] if kind in _PNG_PICTURE else b""
        exif = photo[start + _PNG_CHUNK.size : offset - _PNG_CHECKSUM_BYTES] if kind == b"eXIf" else b""
        yield picture, exif
        if kind == b"IEND":
            break
