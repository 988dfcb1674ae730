"""Detects a truncated HEIF file (ISO/IEC 14496-12). libheif would paint its missing tiles green."""

from collections.abc import Iterator
from io import BytesIO

_METADATA_TYPES = {b"Exif", b"mime", b"uri "}
_FULL_BOX_BYTES = 4
"""The version and the flags, with which the content of some boxes starts."""


def is_truncated(heif: bytes) -> bool:
    """Returns whether the file ends before the data of one of its pictures does. Metadata may be missing."""
    meta = next((content for kind, content in _iter_boxes(heif) if kind == b"meta"), b"")
    boxes = dict(_iter_boxes(meta[_FULL_BOX_BYTES:]))
    if not (boxes.get(b"iinf") and boxes.get(b"iloc")):
        return False
    metadata = set(_iter_metadata_items(boxes[b"iinf"]))
    return any(end > len(heif) and item not in metadata for item, end in _iter_extent_ends(boxes[b"iloc"]))


def _iter_boxes(data: bytes) -> Iterator[tuple[bytes, bytes]]:
    """Yields the type and the content of each box."""
    start = 0
    while start + 8 <= len(data):
        size = int.from_bytes(data[start : start + 4]) or len(data) - start
        header = 8
        if size == 1:
            size = int.from_bytes(data[start + 8 : start + 16])
            header = 16
        yield data[start + 4 : start + 8], data[start + header : start + size]
        start += max(size, header)


def _iter_metadata_items(item_info: bytes) -> Iterator[int]:
    count_bytes = 4 if item_info[0] else 2
    for _, entry in _iter_boxes(item_info[_FULL_BOX_BYTES + count_bytes :]):
        id_end = _FULL_BOX_BYTES + (4 if entry.startswith(b"\3") else 2)
        if entry[id_end + 2 : id_end + 6] in _METADATA_TYPES:
            yield int.from_bytes(entry[_FULL_BOX_BYTES:id_end])


def _iter_extent_ends(locations: bytes) -> Iterator[tuple[int, int]]:
    """Yields the item's ID and the end offset of each piece of data that is addressed by its offset in the file."""
    version = locations[0]
    fields = BytesIO(locations[_FULL_BOX_BYTES:])

    def read(size: int) -> int:
        return int.from_bytes(fields.read(size))

    offset_bytes, length_bytes = divmod(read(1), 16)
    base_bytes, index_bytes = divmod(read(1), 16)
    id_bytes = 4 if version == 2 else 2
    for _ in range(read(id_bytes)):
        item = read(id_bytes)
        construction_method = read(2) & 0xF if version else 0
        other_file = read(2)
        base = read(base_bytes)
        for _ in range(read(2)):
            read(index_bytes if version else 0)
            end = base + read(offset_bytes) + read(length_bytes)
            if not (construction_method or other_file):
                yield item, end
