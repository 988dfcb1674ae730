"""Creates small files that cost a decoder far more than their size and their pixels suggest."""

import struct
import zlib

from tests.data.bad_photos import PNG_SIGNATURE, png_chunk

_LONG = 4


def tall_png(rows: int = 44_000_000) -> bytes:
    """Returns a valid PNG of one column. With the default height, Pillow needs over 1 GB for it."""
    header = struct.pack(">IIBBBBB", 1, rows, 8, 6, 0, 0, 0)
    chunks = {b"IHDR": header, b"IDAT": zlib.compress(bytes(5 * rows), 1), b"IEND": b""}
    return PNG_SIGNATURE + b"".join(png_chunk(kind, data) for kind, data in chunks.items())


def slow_tiff(rows: int = 200_000) -> bytes:
    """Returns a valid TIFF whose rows all share one long strip of padding. By default, decoding it takes minutes."""
    strip = b"\x80" * 900_000 + b"\0\x7f"
    offsets = 8 + len(strip)
    lengths = offsets + 4 * rows
    # Width, height, 8 bits, PackBits, grey, the strips' offsets, one row per strip, and the strips' lengths
    tags = {256: 1, 257: rows, 258: 8, 259: 32773, 262: 1, 273: offsets, 278: 1, 279: lengths}
    entries = [struct.pack("<HHII", tag, _LONG, rows if tag in (273, 279) else 1, value) for tag, value in tags.items()]
    directory = struct.pack("<H", len(entries)) + b"".join(entries) + bytes(4)
    tables = struct.pack("<I", 8) * rows + struct.pack("<I", len(strip)) * rows
    return b"II*\0" + struct.pack("<I", lengths + 4 * rows) + strip + tables + directory
