"""Reads a scan request: a form with a photo (RFC 7578), or a JSON document with an image URL."""

import asyncio
import hashlib
import json
import time
from collections.abc import AsyncIterator
from concurrent.futures import ThreadPoolExecutor
from http import HTTPStatus
from itertools import islice
from tempfile import SpooledTemporaryFile
from typing import Any, BinaryIO, cast

from fastapi import Request
from fastapi.exceptions import RequestValidationError
from pydantic import BaseModel, ConfigDict, Field, TypeAdapter, ValidationError

from app.api.form import CALLBACK, LANGUAGE, TEXT, invalid_form_error, read_form
from app.api.language import FIELD_DESCRIPTION, LanguageField
from app.api.problems import RETRY_SECONDS, overloaded_error
from app.api.shedding import WAIT_SECONDS, ConcurrencyLimiter
from app.domain.languages import DEFAULT_LANGUAGE, LANGUAGES, Language
from app.domain.problem import Problem
from app.gateway.public import BODY_BYTES
from app.gateway.replies import PHOTO_TOO_LARGE
from app.network.addresses import AddressRefused, check_url
from app.photos.pool import DecoderPool, DecodersBusy
from app.photos.refusals import PHOTO_FORMATS, DecoderUnavailable
from app.state.scans import NewScan

_LANGUAGE_FIELD: TypeAdapter[Language | None] = TypeAdapter(LanguageField)

_USER_INPUT_CHARACTERS = 500
_USER_INPUT = "A question about the item in the photo."
_URL_CHARACTERS = 2048
_CALLBACK = "A public HTTPS URL that receives a webhook when the scan ends."

_MIB = 1024 * 1024
_PHOTO_BYTES = 10 * _MIB
_JSON_BYTES = 16 * 1024
_REPORTED_FIELDS_MAX = 20
_JSON_TOO_LARGE = "The JSON document is too large. The limit is 16 KB."

_PHOTOS_MAX = 64
"""The limit of photos being read or decoded. Each uses up to 1 MiB of memory, or 10 MiB of /tmp."""
_BACKLOG_THRESHOLD_SECONDS = WAIT_SECONDS / 2
"""While photos wait longer than this, new ones are refused at once, because decoding cannot keep up."""


class ScanByAddress(BaseModel):
    """A scan of a picture on the web."""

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

    def __init__(self, *, accepts_urls: bool = True) -> None:
        self._accepts_urls = accepts_urls
        self.decoders = DecoderPool(WAIT_SECONDS)
        # Each photo has a thread, so that only the pool decides how long it waits.
        self._threads = ThreadPoolExecutor(_PHOTOS_MAX, thread_name_prefix="photo")
        self._limiter = ConcurrencyLimiter(_PHOTOS_MAX, _too_many_uploads_error)

    def start(self) -> None:
        """Starts the decoders, so that the first photos do not wait for them."""
        self.decoders.start()

    def close(self) -> None:
        self._threads.shutdown(wait=False)
        self.decoders.close()

    async def check(self) -> None:
        """Raises ``Problem`` if the decoder cannot start."""
        if fault := await asyncio.to_thread(self.decoders.check):
            raise _decoder_unavailable_error(fault)

    async def read(self, request: Request, user: str, language: Language = DEFAULT_LANGUAGE) -> NewScan:
        """Returns the requested scan with its photo prepared. Raises ``Problem`` or ``RequestValidationError``.

        ``language`` applies if the body names none. It is not part of the digest, because a retry with the same
        idempotency key may reach a pod of a release that knows no languages.
        """
        match request.headers.get("content-type", "").partition(";")[0].strip().lower():
            case "application/json":
                if not self._accepts_urls:
                    detail = "This server does not download an image_url. Upload the photo as a form instead."
                    raise Problem(HTTPStatus.UNPROCESSABLE_ENTITY, "image-url-refused", detail)
                return await _read_json(request, user, language)
            case "multipart/form-data":
                if self.decoders.backlog_seconds() > _BACKLOG_THRESHOLD_SECONDS:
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
            digest, jpeg = await asyncio.get_running_loop().run_in_executor(
                self._threads, self._hash_and_prepare_photo, photo, user, time.monotonic() - waited_seconds
            )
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

    def _hash_and_prepare_photo(self, photo: SpooledTemporaryFile[bytes], user: str, since: float) -> tuple[Any, bytes]:
        try:
            jpeg = self.decoders.prepare(photo, user, since)
        except DecodersBusy:
            raise _too_many_uploads_error() from None
        except DecoderUnavailable as error:
            raise _decoder_unavailable_error(str(error)) from None
        photo.seek(0)
        return hashlib.file_digest(photo, "sha256"), jpeg


def _parse_form_language(text: str | None) -> Language | None:
    try:
        return _LANGUAGE_FIELD.validate_python(text)
    except ValidationError:
        raise invalid_form_error(f"Unsupported language {str(text)[:50]!r}. Use {' or '.join(LANGUAGES)}.") from None


def _too_many_uploads_error() -> Problem:
    return overloaded_error("Too many photos are being uploaded. Try again in a moment.", "photos-waiting")


def _decoder_unavailable_error(fault: str) -> Problem:
    detail = f"Photos cannot be decoded right now: {fault}. Try again in a moment."
    return Problem(HTTPStatus.SERVICE_UNAVAILABLE, "decoder-unavailable", detail, retry_after_seconds=RETRY_SECONDS)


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
        scan = ScanByAddress.model_validate(_limit_unknown_fields(document))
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


def _limit_unknown_fields(document: object) -> object:
    """Keeps only the first unknown fields, because each one costs an entry in the error response."""
    if not isinstance(document, dict):
        return document
    known = document.keys() & ScanByAddress.model_fields.keys()
    return dict(islice(document.items(), _REPORTED_FIELDS_MAX)) | {name: document[name] for name in known}


def check_image_url(url: str) -> None:
    """Raises ``Problem`` unless ``url`` is an HTTPS URL whose host may be public."""
    try:
        check_url(url)
    except AddressRefused as refused:
        detail = f"image_url {refused}. A public https address of a picture is needed."
        raise Problem(HTTPStatus.UNPROCESSABLE_ENTITY, "image-url-refused", detail) from refused


def _strip_or_none(text: str | None) -> str | None:
    return (text or "").strip() or None
