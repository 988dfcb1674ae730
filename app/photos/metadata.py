"""Divides a photo's file into the picture and its EXIF, before a decoder sees it.

Phones and programs write metadata that decoders stumble over: values of another type than the standard says, colour
profiles of megabytes, torn segments. A viewer shows such a photo, so none of it may stop one.
"""

import re
import struct
from collections.abc import Iterator

from app.photos.jpeg import JPEG, SCAN, SEGMENT

PNG = b"\x89PNG\r\n\x1a\n"

_JPEG_NOTES = frozenset({*range(0xE1, 0xEE), 0xEF, 0xFE})
"""Application segments and comments. JFIF's (E0) and Adobe's (EE) stay: they tell how colours are stored."""
_JPEG_EXIF = b"Exif\0\0"

_PNG_CHUNK = struct.Struct(">I4s")
_PNG_CHECKSUM_BYTES = 4
_PNG_PICTURE = frozenset({b"IHDR", b"PLTE", b"tRNS", b"IDAT", b"IEND"})

_AVIF_EXIF = re.compile(rb"(infe[\2\3].{3}(?:.{4}|.{6}))Exif", re.DOTALL)
"""The entry that tells what an item of the file is: version, flags, number, protection, type."""


def divide(photo: bytes) -> tuple[bytes, bytes]:
    """The file without metadata, and the EXIF that was taken out of it; of other formats all is left to the decoder."""
    if photo.startswith(JPEG):
        return _gather(_jpeg_pieces(photo))
    if photo.startswith(PNG):
        return _gather(_png_pieces(photo))
    if photo[4:8] == b"ftyp":
        # The decoder gives the orientation from elsewhere. An item of an unknown type is passed over.
        return _AVIF_EXIF.sub(rb"\1skip", photo), b""
    return photo, b""


def _gather(pieces: Iterator[tuple[bool, bytes]]) -> tuple[bytes, bytes]:
    picture, exif = [], b""
    for is_picture, piece in pieces:
        if is_picture:
            picture.append(piece)
        else:
            exif = exif or piece
    return b"".join(picture), exif


def _jpeg_pieces(photo: bytes) -> Iterator[tuple[bool, bytes]]:
    """Pieces of the picture, and of EXIF. From the first scan on, or from what is no segment, all is picture."""
    place = 2
    yield True, photo[:place]
    while segment := SEGMENT.match(photo, place):
        kind, end = segment[1][0], segment.start(2) + int.from_bytes(segment[2], "big")
        if kind not in _JPEG_NOTES:
            yield True, photo[segment.start(1) - 1 : end]
        elif photo.startswith(_JPEG_EXIF, segment.end()):
            yield False, photo[segment.end() + len(_JPEG_EXIF) : end]
        place = end
        if kind == SCAN:
            break
    yield True, photo[place:]


def _png_pieces(photo: bytes) -> Iterator[tuple[bool, bytes]]:
    """Chunks of the picture, and of EXIF."""
    place = len(PNG)
    yield True, photo[:place]
    while place + _PNG_CHUNK.size <= len(photo):
        length, kind = _PNG_CHUNK.unpack_from(photo, place)
        start, place = place, place + _PNG_CHUNK.size + length + _PNG_CHECKSUM_BYTES
        if kind in _PNG_PICTURE:
            yield True, photo[start:place]
        elif kind == b"eXIf":
            yield False, photo[start + _PNG_CHUNK.size : place - _PNG_CHECKSUM_BYTES]
        if kind == b"IEND":
            break
