"""Creates the invalid test photos, which must all be rejected: ``python tests/data/bad_photos.py`` writes ``bad/``."""

import io
import struct
import zlib
from pathlib import Path

from PIL import Image

HERE = Path(__file__).parent

_BOMB_SIDE = 30_000
PNG_SIGNATURE = b"\x89PNG\r\n\x1a\n"
_JPEG_COMMENT = b"\xff\xfe"
_LONGEST_SEGMENT = 0xFFFF


def oversized_jpeg(size: int = 11 * 1024 * 1024) -> bytes:
    """Returns a valid JPEG, padded with comments to at least ``size`` bytes. It is too large to keep as a file."""
    photo = (HERE / "can.jpg").read_bytes()
    comment = _JPEG_COMMENT + struct.pack(">H", _LONGEST_SEGMENT) + bytes(_LONGEST_SEGMENT - 2)
    return photo[:2] + comment * (max(0, size - len(photo)) // len(comment) + 1) + photo[2:]


def png(width: int, height: int, rows: bytes) -> bytes:
    """Returns a black-and-white PNG with these dimensions in its header. ``rows`` are compressed unchanged."""
    header = struct.pack(">IIBBBBB", width, height, 1, 0, 0, 0, 0)
    return (
        PNG_SIGNATURE
        + png_chunk(b"IHDR", header)
        + png_chunk(b"IDAT", zlib.compress(rows, 9))
        + png_chunk(b"IEND", b"")
    )


def png_chunk(kind: bytes, data: bytes) -> bytes:
    return struct.pack(">I", len(data)) + kind + data + struct.pack(">I", zlib.crc32(kind + data))


def _avif_that_hides_its_pixels() -> bytes:
    """Returns an AVIF whose header claims 64 by 64 pixels. Creating or decoding it takes 2 GB of memory."""
    side = 16_000
    file = io.BytesIO()
    Image.new("RGB", (side, side)).save(file, "AVIF", speed=10, subsampling="4:4:4")
    true, claimed = (b"ispe" + struct.pack(">III", 0, *size) for size in ((side, side), (64, 64)))
    return file.getvalue().replace(true, claimed)


def _bad_files() -> dict[str, bytes]:
    photo = (HERE / "can.jpg").read_bytes()
    bomb_row = bytes(1 + (_BOMB_SIDE + 7) // 8)
    return {
        "empty.jpg": b"",
        "text.jpg": b"This is no photo, whatever its name says.\n",
        "truncated.jpg": photo[: len(photo) // 3],
        "start-only.jpg": photo[:20],
        "heic.jpg": b"\x00\x00\x00\x18ftypheic\x00\x00\x00\x00mif1heic" + bytes(512),
        "bomb.png": png(_BOMB_SIDE, _BOMB_SIDE, bomb_row * _BOMB_SIDE),
        "hidden-pixels.avif": _avif_that_hides_its_pixels(),
        "no-pixels.png": png(0, 0, b""),
        "drawing.svg": b'<svg xmlns="http://www.w3.org/2000/svg" width="64" height="64"><circle r="32"/></svg>\n',
    }


def main() -> None:
    folder = HERE / "bad"
    folder.mkdir(exist_ok=True)
    for name, content in _bad_files().items():
        (folder / name).write_bytes(content)


if __name__ == "__main__":
    main()
