"""Tests that stripping a photo's metadata never removes image data, whatever the file contains."""

import io
import struct
import zlib

from hypothesis import given, settings
from hypothesis import strategies as st
from PIL import Image

from app.photos.jpeg import JPEG, truncate_after_last_scan
from app.photos.metadata import PNG, split_metadata

EXIF = st.binary(min_size=1, max_size=50)
NOTES = st.lists(st.tuples(st.sampled_from([0xE1, 0xE2, 0xED, 0xEF, 0xFE]), st.binary(max_size=50)), max_size=5)
CHUNKS = st.lists(st.tuples(st.sampled_from([b"tEXt", b"iCCP", b"tIME", b"prVt"]), st.binary(max_size=50)), max_size=5)
quick = settings(max_examples=200, derandomize=True, deadline=None)


def encode_image(format: str, **options: object) -> bytes:
    file = io.BytesIO()
    Image.effect_noise((40, 30), 50).save(file, format, **options)
    return file.getvalue()


def segment(kind: int, content: bytes) -> bytes:
    return bytes((0xFF, kind)) + struct.pack(">H", len(content) + 2) + content


def chunk(kind: bytes, content: bytes) -> bytes:
    return struct.pack(">I", len(content)) + kind + content + struct.pack(">I", zlib.crc32(kind + content))


@quick
@given(NOTES, EXIF, NOTES, st.binary(max_size=20))
def test_jpeg_loses_only_metadata(
    before: list[tuple[int, bytes]], exif: bytes, after: list[tuple[int, bytes]], trailer: bytes
) -> None:
    photo = encode_image("JPEG") + trailer
    notes = [segment(*note) for note in [*before, (0xE1, b"Exif\0\0" + exif), *after]]
    assert split_metadata(photo[:2] + b"".join(notes) + photo[2:]) == (photo, exif)


@quick
@given(CHUNKS, EXIF, CHUNKS, st.binary(max_size=20))
def test_png_loses_only_metadata(
    before: list[tuple[bytes, bytes]], exif: bytes, after: list[tuple[bytes, bytes]], trailer: bytes
) -> None:
    photo = encode_image("PNG")
    notes = b"".join(chunk(*note) for note in [*before, (b"eXIf", exif), *after])
    end_of_head = len(PNG) + 25
    assert split_metadata(photo[:end_of_head] + notes + photo[end_of_head:] + trailer) == (photo, exif)


@quick
@given(st.sampled_from([JPEG, PNG, b"\0\0\0\x1cftypavif", b""]), st.binary(max_size=200))
def test_metadata_split_accepts_any_bytes(start: bytes, rest: bytes) -> None:
    picture, exif = split_metadata(start + rest)
    assert len(picture) + len(exif) <= len(start + rest)


@quick
@given(st.sampled_from(["JPEG", "PNG"]), st.floats(0, 1))
def test_truncated_file_stays_truncated(format: str, share: float) -> None:
    photo = encode_image(format)
    cut = photo[: int(share * len(photo))]
    assert photo.startswith(split_metadata(cut)[0])


@quick
@given(st.booleans(), st.integers(0x01, 0xFE), st.binary(max_size=50))
def test_jpeg_ends_at_any_marker_behind_its_last_scan(progressive: bool, marker: int, rest: bytes) -> None:
    scans = encode_image("JPEG", progressive=progressive)[:-2]
    assert truncate_after_last_scan(scans + bytes((0xFF, marker)) + rest) == scans


@quick
@given(st.lists(st.tuples(st.sampled_from([0xC0, 0xC2, 0xC4, 0xDA, 0xDD]), st.binary(max_size=12)), max_size=6))
def test_jpeg_segment_parsing_terminates(segments: list[tuple[int, bytes]]) -> None:
    file = JPEG[:2] + b"".join(segment(*fields) for fields in segments)
    assert file.startswith(truncate_after_last_scan(file))
