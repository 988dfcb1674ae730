"""Reads a scan request: a form with a photo (RFC 7578), or a JSON document with an image URL.

Parts of a form are identified by name alone, because clients differ in the file names, types and encodings they send.
"""

import hashlib
import json
import time
from collections.abc import AsyncIterator, Iterator
from email.message import Message as Header
from http import HTTPStatus
from tempfile import SpooledTemporaryFile
from typing import Any, BinaryIO, cast

from fastapi import Request
from fastapi.exceptions import RequestValidationError
from pydantic import BaseModel, ConfigDict, Field, TypeAdapter, ValidationError
from python_multipart.exceptions import FormParserError
from python_multipart.multipart import MultipartParser
from starlette.datastructures import UploadFile

from app.api._language import FIELD_DESCRIPTION, LanguageField
from app.api.problems import Problem, overloaded_error
from app.api.shedding import WAIT_SECONDS, ConcurrencyLimiter
from app.domain.languages import DEFAULT_LANGUAGE, LANGUAGES, Language
from app.gateway.public import BODY_BYTES
from app.gateway.replies import PHOTO_TOO_LARGE
from app.network.addresses import AddressRefused, check_url
from app.photos.pictures import DECODERS, PHOTO_FORMATS, DecoderPool, prepare_photo
from app.state.scans import NewScan

PHOTO = "image"
TEXT = "user_input"
CALLBACK = "callback_url"
LANGUAGE = "language"
_FIELDS = (PHOTO, TEXT, CALLBACK, LANGUAGE)
_LANGUAGE_FIELD: TypeAdapter[Language | None] = TypeAdapter(LanguageField)

_TEXT_BYTES = 8 * 1024
_PARTS_MAX = 6
_KOREAN = frozenset({"cp949", "euc-kr", "ks_c_5601-1987", "ms949", "windows-949"})
"""The names that Windows and Java use for the legacy Korean encoding."""

_USER_INPUT_CHARACTERS = 500
_USER_INPUT = "A question about the item in the photo."
_URL_CHARACTERS = 2048
_CALLBACK = "A public HTTPS URL that receives a webhook when the scan ends."

_MIB = 1024 * 1024
_PHOTO_BYTES = 10 * _MIB
_JSON_BYTES = 16 * 1024
_JSON_TOO_LARGE = "The JSON document is too large. The limit is 16 KB."

_PHOTOS_MAX = 64
"""The limit of photos being read or decoded. Each uses up to 1 MiB of memory, or 10 MiB of /tmp."""
_BACKLOG_THRESHOLD_SECONDS = WAIT_SECONDS / 2
"""While photos wait longer than this, new ones are refused at once, because decoding cannot keep up."""


class ScanByAddress(BaseModel):
    """A scan of a picture on the web. The model downloads it."""

    model_config = ConfigDict(extra="forbid")

    image_url: str = Field(
        min_length=1,
        max_length=_URL_CHARACTERS,
        description="The public HTTPS URL of an image.",
        examples=["https://example.com/bottle.jpg"],
    )
    user_input: str | None = Field(None, max_length=_USER_INPUT_CHARACTERS, description=_USER_INPUT)
    callback_url: str | None = Field(None, max_length=_URL_CHARACTERS, description=_CALLBACK)
    language: LanguageField = Field(None, description=FIELD_DESCRIPTION)


class ScanOfPhoto(BaseModel):
    """A scan of a photo."""

    model_config = ConfigDict(extra="forbid")

    image: bytes = Field(description=f"{PHOTO_FORMATS}, up to 10 MB.")
    user_input: str = Field("", max_length=_USER_INPUT_CHARACTERS, description=_USER_INPUT)
    callback_url: str = Field("", max_length=_URL_CHARACTERS, description=_CALLBACK)
    language: LanguageField = Field(None, description=FIELD_DESCRIPTION)


DOCUMENTED_BODY: dict[str, Any] = {
    "required": True,
    "content": {
        "multipart/form-data": {"schema": ScanOfPhoto.model_json_schema()},
        "application/json": {"schema": ScanByAddress.model_json_schema()},
    },
}
"""FastAPI can describe only one body format per route, so both are described here."""


class Uploads:
    """Reads scan requests, with a limit on concurrent photos."""

    def __init__(self) -> None:
        self._decoders = DecoderPool()
        self._limiter = ConcurrencyLimiter(_PHOTOS_MAX, _too_many_uploads_error)
        self._pending_photos = 0
        """The number of photos that are being decoded or waiting for a decoder."""
        self._last_wait_seconds = 0.0
        """How long the most recently started photo had waited."""

    def close(self) -> None:
        self._decoders.close()

    async def read(self, request: Request, user: str, language: Language = DEFAULT_LANGUAGE) -> NewScan:
        """Returns the requested scan with its photo prepared. Raises ``Problem`` or ``RequestValidationError``.

        ``language`` applies if the body names none. It is not part of the digest, because a retry with the same
        idempotency key may reach a pod of a release that knows no languages.
        """
        match request.headers.get("content-type", "").partition(";")[0].strip().lower():
            case "application/json":
                return await _read_json(request, user, language)
            case "multipart/form-data":
                if self._pending_photos > DECODERS and self._last_wait_seconds > _BACKLOG_THRESHOLD_SECONDS:
                    raise _too_many_uploads_error()
                # A request that waits here has not read its body yet.
                async with self._limiter.acquire() as waited_seconds:
                    return await self._read_form(request, user, language, waited_seconds)
        raise Problem(
            HTTPStatus.UNSUPPORTED_MEDIA_TYPE,
            "unsupported-media-type",
            "Send a form (multipart/form-data) with a photo, or a JSON document (application/json).",
        )

    async def _read_form(self, request: Request, user: str, language: Language, waited_seconds: float) -> NewScan:
        # A photo larger than 1 MiB is spooled to disk.
        with SpooledTemporaryFile(max_size=_MIB) as photo:
            body = _read_limited_body(request, BODY_BYTES, PHOTO_TOO_LARGE)
            texts = await read_form(request.headers["content-type"], body, cast(BinaryIO, photo))
            for name, longest in ((TEXT, _USER_INPUT_CHARACTERS), (CALLBACK, _URL_CHARACTERS)):
                if len(texts.get(name, "")) > longest:
                    raise invalid_form_error(f"The field `{name}` is longer than {longest} characters.")
            language = _parse_form_language(texts.get(LANGUAGE)) or language
            if photo.tell() > _PHOTO_BYTES:
                raise _too_large_error(PHOTO_TOO_LARGE)
            digest, jpeg = await self._decode_photo(photo, time.monotonic() - waited_seconds)
        user_input = _strip_or_none(texts.get(TEXT))
        callback_url = _strip_or_none(texts.get(CALLBACK))
        digest.update((user_input or "").encode())
        if callback_url:
            digest.update(b"\0" + callback_url.encode())
        return NewScan(
            user=user,
            digest=digest.hexdigest(),
            user_input=user_input,
            photo=jpeg,
            callback_url=callback_url,
            language=language,
        )

    async def _decode_photo(self, photo: SpooledTemporaryFile[bytes], waits_since: float) -> tuple[Any, bytes]:
        def decode_unless_expired() -> tuple[Any, bytes]:
            self._last_wait_seconds = waited_seconds = time.monotonic() - waits_since
            if waited_seconds > WAIT_SECONDS:
                raise _too_many_uploads_error()
            return _hash_and_prepare_photo(photo)

        self._pending_photos += 1
        try:
            return await self._decoders.run(decode_unless_expired)
        finally:
            self._pending_photos -= 1


def _parse_form_language(text: str | None) -> Language | None:
    try:
        return _LANGUAGE_FIELD.validate_python(text)
    except ValidationError:
        raise invalid_form_error(f"Unsupported language {str(text)[:50]!r}. Use {' or '.join(LANGUAGES)}.") from None


def _too_many_uploads_error() -> Problem:
    return overloaded_error("Too many photos are being uploaded. Try again in a moment.", "photos-waiting")


def _hash_and_prepare_photo(photo: SpooledTemporaryFile[bytes]) -> tuple[Any, bytes]:
    photo.seek(0)
    digest = hashlib.file_digest(photo, "sha256")
    photo.seek(0)
    return digest, prepare_photo(cast(BinaryIO, photo))


async def read_form(content_type: str, body: AsyncIterator[bytes], photo: BinaryIO) -> dict[str, str]:
    """Writes the form's photo to a file, and returns the text fields by name. Raises ``Problem``."""
    header = Header()
    header["Content-Type"] = content_type
    boundary = _get_header_parameter(header, "boundary").rstrip().encode("latin-1", "replace")
    if not boundary:
        raise _broken_form_error("The header Content-Type names no boundary")
    parts = _FormParts()
    file = UploadFile(photo)
    try:
        parser = _create_multipart_parser(boundary, parts)
        async for chunk in body:
            parser.write(chunk)
            for piece in parts.photo_chunks():
                await file.write(piece)
    except FormParserError as error:
        raise _broken_form_error(f"The form cannot be read: {error}") from error
    parts.check_complete()
    return parts.text_fields(_get_header_parameter(header, "charset"))


def _get_header_parameter(header: Header, name: str, header_name: str = "Content-Type") -> str:
    """Returns a header parameter, or "" if it is missing or RFC 2231-encoded.

    Decoding such a parameter would look up a client-chosen encoding name, and Python caches every name that it looks
    up.
    """
    value = header.get_param(name, header=header_name)
    return value if isinstance(value, str) else ""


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
        self._head = Header()
        self._header_name = b""
        self._header_value = b""
        self._name: str | None = None
        """The name of the current part, or None before the first boundary."""
        self._ended = 0
        """The number of finished parts, including the preamble."""
        self._names: set[str] = set()
        self._photo: list[bytes] = []
        self._texts: dict[str, tuple[bytearray, str]] = {}
        """Each text field's bytes and declared encoding."""

    def on_begin(self) -> None:
        self._head = Header()
        if self._ended > _PARTS_MAX:
            raise _broken_form_error("The form has too many parts")

    def on_header_name(self, data: bytes, start: int, end: int) -> None:
        self._header_name += data[start:end]

    def on_header_value(self, data: bytes, start: int, end: int) -> None:
        self._header_value += data[start:end]

    def on_header_end(self) -> None:
        self._head[self._header_name.decode()] = self._header_value.decode(errors="replace")
        self._header_name = self._header_value = b""

    def on_head(self) -> None:
        name = _get_header_parameter(self._head, "name", header_name="Content-Disposition")
        if not name:
            raise _broken_form_error("A part of the form has no name in its header Content-Disposition")
        if name not in _FIELDS:
            raise invalid_form_error(f"Unknown form field {name[:200]!r}. Allowed fields: {', '.join(_FIELDS)}.")
        if name == PHOTO and PHOTO in self._names:
            raise _broken_form_error(f"The form has more than one field `{PHOTO}`")
        self._name = name
        self._names.add(name)
        if name != PHOTO:
            self._texts[name] = bytearray(), _get_header_parameter(self._head, "charset")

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

    def text_fields(self, charset: str) -> dict[str, str]:
        """Returns the decoded text fields. ``charset`` is the encoding that the form declares."""
        return {name: _decode_text(text, part_charset, charset) for name, (text, part_charset) in self._texts.items()}


def _decode_text(text: bytearray, *charsets: str) -> str:
    """Decodes as UTF-8 whenever possible, because some clients declare the wrong encoding."""
    try:
        return text.decode()
    except UnicodeDecodeError:
        is_korean = not _KOREAN.isdisjoint(map(str.lower, charsets))
        return text.decode("cp949" if is_korean else "latin-1", "replace")


def invalid_form_error(detail: str) -> Problem:
    return Problem(HTTPStatus.UNPROCESSABLE_ENTITY, "invalid-form", detail)


def _broken_form_error(detail: str) -> Problem:
    return Problem(HTTPStatus.BAD_REQUEST, "broken-form", f"{detail}.")


async def _read_limited_body(request: Request, limit_bytes: int, above: str) -> AsyncIterator[bytes]:
    """Yields the body in chunks. Raises ``Problem`` as soon as it exceeds the limit."""
    size = 0
    async for piece in request.stream():
        size += len(piece)
        if size > limit_bytes:
            raise _too_large_error(above)
        yield piece


def _too_large_error(detail: str) -> Problem:
    return Problem(HTTPStatus.REQUEST_ENTITY_TOO_LARGE, "too-large", detail)


async def _read_json(request: Request, user: str, language: Language) -> NewScan:
    try:
        document = json.loads(
            b"".join([piece async for piece in _read_limited_body(request, _JSON_BYTES, _JSON_TOO_LARGE)])
        )
    except ValueError as error:
        raise Problem(HTTPStatus.BAD_REQUEST, "broken-json", f"The body is not JSON: {error}.") from error
    except RecursionError as error:
        raise Problem(HTTPStatus.BAD_REQUEST, "broken-json", "The body is nested too deeply.") from error
    try:
        scan = ScanByAddress.model_validate(document)
    except ValidationError as error:
        raise RequestValidationError([{**item, "loc": ("body", *item["loc"])} for item in error.errors()]) from error
    check_image_url(scan.image_url)
    user_input = _strip_or_none(scan.user_input)
    callback_url = _strip_or_none(scan.callback_url)
    content = [scan.image_url, user_input, *([callback_url] if callback_url else [])]
    digest = hashlib.sha256(json.dumps(content).encode()).hexdigest()
    return NewScan(
        user=user,
        digest=digest,
        image_url=scan.image_url,
        user_input=user_input,
        callback_url=callback_url,
        language=scan.language or language,
    )


def check_image_url(url: str) -> None:
    """Raises ``Problem`` unless ``url`` is an HTTPS URL whose host may be public."""
    try:
        check_url(url)
    except AddressRefused as refused:
        detail = f"image_url {refused}. A public https address of a picture is needed."
        raise Problem(HTTPStatus.UNPROCESSABLE_ENTITY, "image-url-refused", detail) from refused


def _strip_or_none(text: str | None) -> str | None:
    return (text or "").strip() or None
