"""Reads a form with a photo (RFC 7578).

Parts of a form are identified by name alone, because clients differ in the file names, types and encodings they send.
"""

import encodings
import pkgutil
from collections.abc import AsyncIterator, Iterator
from contextlib import suppress
from encodings.aliases import aliases
from http import HTTPStatus
from typing import BinaryIO

from python_multipart.exceptions import FormParserError
from python_multipart.multipart import DEFAULT_MAX_HEADER_SIZE, MultipartParser, parse_options_header
from starlette.datastructures import UploadFile

from app.domain.problem import Problem

PHOTO = "image"
TEXT = "user_input"
CALLBACK = "callback_url"
LANGUAGE = "language"
_FIELDS = (PHOTO, TEXT, CALLBACK, LANGUAGE)

_TEXT_BYTES = 8 * 1024
_PARTS_MAX = 6
_PARAMETERS_MAX = 50
_BOUNDARIES_MAX = 1000
_BARE_LINE_FEED = (
    "A header in the form has a line feed without a carriage return. "
    "End each header line with CRLF, and write a line feed in a file name as %0A"
)
_UTF_8 = "utf_8_sig"
_WESTERN = ("latin_1", "cp1252")
"""Clients declare these by default, also for UTF-8. They decode most bytes, but real text in them is not UTF-8."""
_CHARSET_FAMILIES = ("ascii", "big5", "cp", "euc", "gb", "iso", "koi8", "latin", "mac", "shift_jis", "tis", "utf")
_CODECS = {
    **{
        codec.name: codec.name
        for codec in pkgutil.iter_modules(encodings.__path__)
        if codec.name.startswith(_CHARSET_FAMILIES) and codec.name != "utf_7"
    },
    "utf_8": _UTF_8,
    # Clients on Windows declare these three charsets for Microsoft's supersets of them.
    "euc_kr": "cp949",
    "gb2312": "gbk",
    "shift_jis": "cp932",
    # Python lacks these names.
    "windows_31j": "cp932",
    "windows_874": "cp874",
    "windows_949": "cp949",
    "x_windows_949": "cp949",
}
"""The codec for each charset. Python's other codecs transform text, as ``unicode_escape`` and ``punycode`` do, and
UTF-7 can yield invalid Unicode."""


async def read_form(content_type: str, body: AsyncIterator[bytes], photo: BinaryIO) -> dict[str, str]:
    """Writes the form's photo to a file, and returns the text fields by name. Raises ``Problem``."""
    parameters = _parse_parameters("Content-Type", content_type.encode("latin-1", "replace"))
    boundary = parameters.get(b"boundary", b"").rstrip()
    if not boundary:
        raise _broken_form_error("The header Content-Type names no boundary")
    parts = _FormParts()
    file = UploadFile(photo)
    try:
        parser = _create_multipart_parser(boundary, parts)
        async for chunk in _limit_boundaries(body, boundary):
            parser.write(chunk)
            for piece in parts.photo_chunks():
                await file.write(piece)
    except FormParserError as error:
        reason = _BARE_LINE_FEED if "bare LF" in str(error) else f"The form cannot be read: {error}"
        raise _broken_form_error(reason) from error
    parts.check_complete()
    return parts.text_fields(parameters.get(b"charset", b""))


def _parse_parameters(name: str, value: bytes) -> dict[bytes, bytes]:
    """Returns a header's parameters, except RFC 2231-encoded ones. Raises ``Problem``."""
    if len(value) > DEFAULT_MAX_HEADER_SIZE or value.count(b";") > _PARAMETERS_MAX:
        raise _broken_form_error(f"The header {name} is too long, or has more than {_PARAMETERS_MAX} parameters")
    # The semicolon lets a header start with a parameter instead of a type.
    return parse_options_header(b";" + value)[1]


async def _limit_boundaries(body: AsyncIterator[bytes], boundary: bytes) -> AsyncIterator[bytes]:
    """Yields the body. Raises ``Problem`` if many lines start with the boundary, which slows the parser down."""
    delimiter = b"\r\n--" + boundary
    allowed = _BOUNDARIES_MAX
    async for chunk in body:
        count = chunk.count(delimiter)
        if count > allowed:
            # The parser reads up to the limit, so that an earlier mistake is reported however the body is chunked.
            yield delimiter.join(chunk.split(delimiter, allowed + 1)[:-1])
            raise _broken_form_error("The form repeats its boundary too often")
        allowed -= count
        yield chunk


def _create_multipart_parser(boundary: bytes, parts: "_FormParts") -> MultipartParser:
    """Returns a parser that skips a preamble. The library rejects one, so it is fed as an ignored first part."""
    parser = MultipartParser(boundary)
    parser.write(b"--%b\r\n\r\n\r\n" % boundary)
    parser.callbacks = {
        "on_part_begin": parts.on_begin,
        "on_header_field": parts.on_header_name,
        "on_header_value": parts.on_header_value,
        "on_header_end": parts.on_header_end,
        "on_headers_finished": parts.on_head,
        "on_part_data": parts.on_data,
        "on_part_end": parts.on_end,
    }
    return parser


class _FormParts:
    """Collects the parts that the parser reports."""

    def __init__(self) -> None:
        self._head: dict[bytes, bytes] = {}
        """The current part's headers, by their lower-case names."""
        self._header_name = b""
        self._header_value = b""
        self._name: str | None = None
        """The name of the current part, or None before the first boundary."""
        self._ended = 0
        """The number of finished parts, including the preamble."""
        self._names: set[str] = set()
        self._photo: list[bytes] = []
        self._texts: dict[str, tuple[bytearray, bytes]] = {}
        """Each text field's bytes and declared encoding."""

    def on_begin(self) -> None:
        self._head = {}
        if self._ended > _PARTS_MAX:
            raise _broken_form_error("The form has too many parts")

    def on_header_name(self, data: bytes, start: int, end: int) -> None:
        self._header_name += data[start:end]

    def on_header_value(self, data: bytes, start: int, end: int) -> None:
        self._header_value += data[start:end]

    def on_header_end(self) -> None:
        self._head.setdefault(self._header_name.lower(), self._header_value)
        self._header_name = self._header_value = b""

    def on_head(self) -> None:
        name = self._get_parameter("Content-Disposition", b"name").decode(errors="replace")
        if not name:
            raise _broken_form_error("A part of the form has no name in its header Content-Disposition")
        if name not in _FIELDS:
            raise invalid_form_error(f"Unknown form field {name[:200]!r}. Allowed fields: {', '.join(_FIELDS)}.")
        if name == PHOTO and PHOTO in self._names:
            raise _broken_form_error(f"The form has more than one field `{PHOTO}`")
        self._name = name
        self._names.add(name)
        if name != PHOTO:
            self._texts[name] = bytearray(), self._get_parameter("Content-Type", b"charset")

    def _get_parameter(self, header: str, name: bytes) -> bytes:
        return _parse_parameters(header, self._head.get(header.lower().encode(), b"")).get(name, b"")

    def on_data(self, data: bytes, start: int, end: int) -> None:
        if self._name == PHOTO:
            self._photo.append(data[start:end])
        elif self._name is not None:
            text, _ = self._texts[self._name]
            text += data[start:end]
            if len(text) > _TEXT_BYTES:
                raise _broken_form_error(f"The field `{self._name}` is longer than {_TEXT_BYTES // 1024} KB")

    def on_end(self) -> None:
        self._name = None
        self._ended += 1

    def photo_chunks(self) -> Iterator[bytes]:
        """Yields the photo data received since the last call."""
        while self._photo:
            yield self._photo.pop(0)

    def check_complete(self) -> None:
        """Raises ``Problem`` if the form is incomplete."""
        if not self._ended:
            raise _broken_form_error("The boundary that the header Content-Type names is not in the body")
        if self._name is not None:
            raise _broken_form_error(f"The form ends in the middle of its field `{self._name}`")
        if PHOTO not in self._names:
            raise invalid_form_error(f"The form needs a photo in its field `{PHOTO}`.")

    def text_fields(self, charset: bytes) -> dict[str, str]:
        """Returns the decoded text fields. ``charset`` is the encoding that the form declares."""
        return {name: _decode_field(name, text, own or charset) for name, (text, own) in self._texts.items()}


def _decode_field(name: str, text: bytearray, declared: bytes) -> str:
    """Decodes a field in its declared charset, or else as UTF-8, which clients often mislabel. Raises ``Problem``."""
    charset = declared.decode("ascii", "replace") or "UTF-8"
    # Python's own lookup would cache every unknown name that a client sends.
    key = encodings.normalize_encoding(charset.lower())
    codec = _CODECS.get(aliases.get(key, key))
    for candidate in (_UTF_8, codec) if codec in _WESTERN else (codec, _UTF_8):
        with suppress(UnicodeDecodeError):
            return text.decode(candidate or _UTF_8)
    cause = f"it is not valid {charset[:200]}" if codec else f"its charset {charset[:200]!r} is unknown"
    raise invalid_form_error(f"The field `{name}` cannot be read: {cause}. Send UTF-8, or declare the correct charset.")


def invalid_form_error(detail: str) -> Problem:
    return Problem(HTTPStatus.UNPROCESSABLE_ENTITY, "invalid-form", detail)


def _broken_form_error(detail: str) -> Problem:
    return Problem(HTTPStatus.BAD_REQUEST, "broken-form", f"{detail}.")
