"""Splits a photo into its picture and its EXIF data before it is decoded.

Phones and editors write metadata that breaks decoders: values of the wrong type, colour profiles of several megabytes
and truncated segments. Viewers display such photos, so the API must accept them too.
"""

import re
import struct
from collections.abc import Iterator
from itertools import pairwise
from typing import NamedTuple

from app.photos.jpeg import JPEG, JPEG_END, SCAN

PNG = b"\x89PNG\r\n\x1a\n"

_JPEG_SEGMENT = re.compile(rb"\xff([\xc0-\xcf\xda-\xfe])(..)", re.DOTALL)
_JPEG_NOTES = frozenset({0xC8, *range(0xE1, 0xEE), *range(0xEF, 0xFF)})
"""Application segments, extensions and comments.

The JFIF (E0) and Adobe (EE) segments are kept: they define the colour encoding.
"""
_JPEG_EXIF = b"Exif\0\0"
_JPEG_FRAME = re.compile(rb"\xff[\xc0-\xc2]\0[\x0b\x11\x14]\x08(..)(..)[\1\3\4]", re.DOTALL)
"""Matches a frame header with its height and width. The pattern is strict, so that other data does not match."""

_PNG_CHUNK = struct.Struct(">I4s")
_PNG_CHECKSUM_BYTES = 4
_PNG_PICTURE = frozenset({b"IHDR", b"PLTE", b"tRNS", b"IDAT", b"IEND"})

_AVIF_EXIF = re.compile(rb"(infe[\2\3].{3}(?:.{4}|.{6}))Exif", re.DOTALL)
"""Matches the item info entry of the EXIF item: version, flags, id, protection index and type."""


class _Segment(NamedTuple):
    kind: int
    start: int
    end: int


def split_metadata(photo: bytes) -> tuple[bytes, bytes]:
    """Returns the file without metadata, and its EXIF data. Other formats than JPEG, PNG and AVIF are unchanged."""
    if photo.startswith(JPEG):
        return _split_jpeg(photo)
    if photo.startswith(PNG):
        return _split_png(photo)
    if photo[4:8] == b"ftyp":
        # The decoder reads the orientation from another box, and skips items of an unknown type.
        return _AVIF_EXIF.sub(rb"\1skip", photo), b""
    return photo, b""


def _split_jpeg(photo: bytes) -> tuple[bytes, bytes]:
    segments = _repair_overflow(photo, list(_iter_jpeg_segments(photo, 2)))
    headers = b"".join(photo[start:end] for kind, start, end in segments if kind not in _JPEG_NOTES)
    notes = (photo[start + 4 : end] for kind, start, end in segments if kind in _JPEG_NOTES)
    exif = next((note for note in notes if note.startswith(_JPEG_EXIF) and note != _JPEG_EXIF), b"")
    return photo[:2] + headers + photo[segments[-1].end if segments else 2 :], exif.removeprefix(_JPEG_EXIF)


def _iter_jpeg_segments(photo: bytes, offset: int) -> Iterator[_Segment]:
    """Yields the segments up to the first scan's header. Like a decoder, it skips bytes between them."""
    while header := _JPEG_SEGMENT.search(photo, offset):
        offset = max(header.end(), header.start(2) + int.from_bytes(header[2], "big"))
        yield _Segment(header[1][0], header.start(), offset)
        if header[1][0] == SCAN:
            return


def _repair_overflow(photo: bytes, segments: list[_Segment]) -> list[_Segment]:
    """Extends metadata that is longer than its 16-bit length says, up to the end of the thumbnail in it.

    The thumbnail's segments would otherwise be taken for those of the photo, which has the largest frame in the file.
    """
    gaps = (index for index, (before, after) in enumerate(pairwise(segments)) if before.end < after.start)
    index = next((index for index in gaps if segments[index].kind in _JPEG_NOTES), None)
    if index is None:
        return segments
    frames = _JPEG_FRAME.finditer(photo)
    largest = max(frames, key=lambda frame: int.from_bytes(frame[1]) * int.from_bytes(frame[2]), default=None)
    if largest is None or _is_in_appended_picture(photo, largest.start()):
        return segments
    # Segments that lead up to that frame without a gap are the photo's own.
    starts = {segment.end: segment.start for segment in segments}
    start = largest.start()
    while start in starts:
        start = starts[start]
    end = photo.rfind(JPEG_END, segments[index].end, start)
    if end < 0:
        return segments
    return [*segments[:index], segments[index]._replace(end=end), *_iter_jpeg_segments(photo, end)]


def _is_in_appended_picture(photo: bytes, frame: int) -> bool:
    starts = (match.start() for match in re.finditer(JPEG, photo[:frame]) if match.start() > 0)
    return any(segment.start == frame for start in starts for segment in _iter_jpeg_segments(photo, start))


def _split_png(photo: bytes) -> tuple[bytes, bytes]:
    offset = len(PNG)
    chunks = [PNG]
    exif = kind = b""
    while kind != b"IEND" and offset + _PNG_CHUNK.size <= len(photo):
        length, kind = _PNG_CHUNK.unpack_from(photo, offset)
        start = offset
        offset += _PNG_CHUNK.size + length + _PNG_CHECKSUM_BYTES
        if kind in _PNG_PICTURE:
            chunks.append(photo[start:offset])
        elif kind == b"eXIf" and not exif:
            exif = photo[start + _PNG_CHUNK.size : offset - _PNG_CHECKSUM_BYTES]
    return b"".join(chunks), exif
