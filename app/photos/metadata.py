"""Splits a photo into its picture and its EXIF data before it is decoded.

Phones and editors write metadata that breaks decoders: values of the wrong type, colour profiles of several megabytes
and truncated segments. Viewers display such photos, so the API must accept them too.
"""

import re
import struct
from collections.abc import Iterator

from app.photos.jpeg import JPEG, SCAN, SEGMENT

PNG = b"\x89PNG\r\n\x1a\n"

_JPEG_NOTES = frozenset({*range(0xE1, 0xEE), 0xEF, 0xFE})
"""Application segments and comments. The JFIF (E0) and Adobe (EE) segments are kept: they define the colour encoding.
"""
_JPEG_EXIF = b"Exif\0\0"

_PNG_CHUNK = struct.Struct(">I4s")
_PNG_CHECKSUM_BYTES = 4
_PNG_PICTURE = frozenset({b"IHDR", b"PLTE", b"tRNS", b"IDAT", b"IEND"})

_AVIF_EXIF = re.compile(rb"(infe[\2\3].{3}(?:.{4}|.{6}))Exif", re.DOTALL)
"""Matches the item info entry of the EXIF item: version, flags, id, protection index and type."""


def split_metadata(photo: bytes) -> tuple[bytes, bytes]:
    """Returns the file without metadata, and its EXIF data. Other formats than JPEG, PNG and AVIF are unchanged."""
    if photo.startswith(JPEG):
        return _join_segments(_iter_jpeg_segments(photo))
    if photo.startswith(PNG):
        return _join_segments(_iter_png_chunks(photo))
    if photo[4:8] == b"ftyp":
        # The decoder reads the orientation from another box, and skips items of an unknown type.
        return _AVIF_EXIF.sub(rb"\1skip", photo), b""
    return photo, b""


def _join_segments(pieces: Iterator[tuple[bool, bytes]]) -> tuple[bytes, bytes]:
    picture = []
    exif = b""
    for is_picture, piece in pieces:
        if is_picture:
            picture.append(piece)
        else:
            exif = exif or piece
    return b"".join(picture), exif


def _iter_jpeg_segments(photo: bytes) -> Iterator[tuple[bool, bytes]]:
    """Yields (is_picture, bytes). Everything from the first scan or the first invalid segment on is picture."""
    offset = 2
    yield True, photo[:offset]
    while segment := SEGMENT.match(photo, offset):
        kind = segment[1][0]
        end = segment.start(2) + int.from_bytes(segment[2], "big")
        if kind not in _JPEG_NOTES:
            yield True, photo[segment.start(1) - 1 : end]
        elif photo.startswith(_JPEG_EXIF, segment.end()):
            yield False, photo[segment.end() + len(_JPEG_EXIF) : end]
        offset = end
        if kind == SCAN:
            break
    yield True, photo[offset:]


def _iter_png_chunks(photo: bytes) -> Iterator[tuple[bool, bytes]]:
    """Yields (is_picture, bytes) for the picture's chunks and the EXIF chunk."""
    offset = len(PNG)
    yield True, photo[:offset]
    while offset + _PNG_CHUNK.size <= len(photo):
        length, kind = _PNG_CHUNK.unpack_from(photo, offset)
        start = offset
        offset += _PNG_CHUNK.size + length + _PNG_CHECKSUM_BYTES
        if kind in _PNG_PICTURE:
            yield True, photo[start:offset]
        elif kind == b"eXIf":
            yield False, photo[start + _PNG_CHUNK.size : offset - _PNG_CHECKSUM_BYTES]
        if kind == b"IEND":
            break
