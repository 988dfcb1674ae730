"""Parses a JPEG's segments to find the end of its picture."""

import re

JPEG = b"\xff\xd8\xff"
JPEG_END = b"\xff\xd9"
SEGMENT = re.compile(rb"\xff+([\xc0-\xcf\xda-\xfe])(..)", re.DOTALL)
"""Matches a segment's header: its type and its length."""
SCAN = 0xDA

_FRAMES = frozenset(range(0xC0, 0xD0)) - {0xC4, 0xC8, 0xCC}
_PROGRESSIVE = frozenset({0xC2, 0xC6, 0xCA, 0xCE})
_RESTARTS = 0xDD
_MARKER = re.compile(rb"\xff[^\x00\xff]")
_NON_RESTART_MARKER = re.compile(rb"\xff[^\x00\xff\xd0-\xd7]")
_COEFFICIENTS = 64


def truncate_after_last_scan(jpeg: bytes) -> bytes:
    """Returns a JPEG up to the first marker after its last scan, or all of it if no scan completes the picture.

    If the end marker is missing, a decoder would read data that a phone has appended, such as a video, as segments.
    """
    offset = 2
    missing = 0
    is_progressive = False
    end_of_scan = _MARKER
    while segment := SEGMENT.match(jpeg, offset):
        kind = segment[1][0]
        offset = segment.start(2) + int.from_bytes(segment[2], "big")
        content = jpeg[segment.end() : offset]
        if kind in _FRAMES:
            missing = _COEFFICIENTS * sum(content[5:6])
            is_progressive = kind in _PROGRESSIVE
        elif kind == _RESTARTS:
            end_of_scan = _NON_RESTART_MARKER if any(content) else _MARKER
        elif kind == SCAN and len(content) > 3:
            missing -= _count_completed_coefficients(content, is_progressive)
            offset = marker.start() if (marker := end_of_scan.search(jpeg, offset)) else len(jpeg)
            if missing <= 0:
                return jpeg[:offset].rstrip(b"\xff")
    return jpeg


def _count_completed_coefficients(scan_header: bytes, is_progressive: bool) -> int:
    """Counts the coefficients of a block, over all colour components, whose last bit is in this scan."""
    components = scan_header[0]
    first, last, bits = scan_header[-3:]
    if not is_progressive:
        return components * _COEFFICIENTS
    return 0 if bits & 0x0F else components * (last - first + 1)
