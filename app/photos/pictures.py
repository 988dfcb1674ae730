"""Validates uploaded photos, rotates them upright, shrinks them and removes their metadata."""

import asyncio
import math
import os
import random
import sys
import tempfile
import threading
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import nullcontext, suppress
from http import HTTPStatus
from io import BytesIO
from typing import Any, BinaryIO, TypeVar, cast

import pillow_heif
from PIL import ExifTags, Image, ImageOps, TiffImagePlugin

from app.domain.problem import Problem
from app.photos._limited_file import LimitedFile
from app.photos.avif import convert_to_png
from app.photos.jpeg import JPEG, count_scans, truncate_after_last_scan
from app.photos.metadata import split_metadata

LONGEST_SIDE = 1024
"""The limit in pixels. Models use a lower resolution than this."""
MIN_DECODED_SIDE = 768
"""A JPEG is decoded at 1/2, 1/4 or 1/8 scale if its longest side is then between this and ``LONGEST_SIDE``.

Decoding at a larger scale and resizing takes four times the CPU time for the page's uploads of 1,600 pixels.
"""

pillow_heif.register_heif_opener(thumbnails=False, depth_images=False, aux_images=False)
PHOTO_FORMATS = "JPEG, PNG, WebP, HEIC, AVIF, GIF, TIFF or BMP"
_FORMATS = ("JPEG", "PNG", "WEBP", "AVIF", "HEIF", "GIF", "TIFF", "BMP")
"""Formats are tried in this order, because the AVIF decoder rejects HEIF files but not the other way round."""
# Pillow's own reader takes minutes for millions of tiles, which fit into a small file.
TiffImagePlugin.READ_LIBTIFF = True
_JPEG_QUALITY = 85
DECODERS = 2
"""The number of decoder threads. Each can occupy a core."""
_DECODERS_NICENESS = 10
"""Linux applies niceness per thread. Under overload, it lets the event loop still answer probes."""

_MEMORY_MAX = 450_000_000
"""The most bytes that decoding one photo may use, however small its file is."""
_MEMORY_SHARED = 130_000_000
"""Photos that need more bytes are decoded one at a time. A typical 12-megapixel phone photo needs less."""
_BYTES_PER_PIXEL = {"HEIF": 9, "AVIF": 12, "WEBP": 17}
_DEFAULT_BYTES_PER_PIXEL = 10
"""Measured bytes per pixel: the decoder's own memory, plus Pillow's copies at four bytes per pixel."""
_BYTES_PER_JPEG_SAMPLE = 2
"""A JPEG is decoded at a reduced scale, but a progressive JPEG keeps all its coefficients in memory."""
_SCANNED_PIXELS_MAX = 2_000_000_000
"""Each scan of a JPEG visits all pixels, however short it is. Encoders write at most about 20 scans."""

_JPEG_END = b"\xff\xd9"
_NOISE = random.Random(0).randbytes(4096).replace(b"\xff", b"")
_MORE_PIXELS = _NOISE + b"".join(bytes((0xFF, restart)) + _NOISE for restart in range(0xD0, 0xD8))
"""Filler that a decoder reads as pixels if the file is truncated, even if it is waiting for a restart marker."""

T = TypeVar("T")

_large_photo = threading.Lock()


class DecoderPool:
    """A small thread pool for photos, which keeps the event loop free and bounds memory use."""

    def __init__(self) -> None:
        self._threads = ThreadPoolExecutor(
            DECODERS, thread_name_prefix="decoder", initializer=os.nice, initargs=(_DECODERS_NICENESS,)
        )
        _load_pillow_plugins()

    async def run(self, work: Callable[..., T], *args: Any) -> T:
        return await asyncio.get_running_loop().run_in_executor(self._threads, work, *args)

    def close(self) -> None:
        self._threads.shutdown(wait=False, cancel_futures=True)


def _load_pillow_plugins() -> None:
    """Loads Pillow's plugins, which would otherwise delay the first scan by 70 ms of CPU time."""
    Image.init()
    file = BytesIO()
    turned = Image.Exif()
    turned[ExifTags.Base.Orientation] = 3
    Image.new("RGB", (1, 1)).save(file, "JPEG", exif=turned)
    file.seek(0)
    prepare_photo(file)


def prepare_photo(file: BinaryIO) -> bytes:
    """Returns an upright JPEG of at most ``LONGEST_SIDE`` pixels, without metadata. Raises ``Problem``."""
    upload = file.read()
    if not upload:
        raise _unusable_image_error("empty", "The photo is empty: the file has 0 bytes.")
    try:
        photo, exif = split_metadata(upload)
        return _encode_jpeg(_apply_orientation(_decode_photo(photo), exif))
    except Problem:
        raise
    except Image.DecompressionBombError:
        refusal = _too_many_pixels_error("The photo has too many pixels")
    except Exception:
        # Decoders of damaged files raise nearly anything: OSError, SyntaxError, ValueError, struct.error, …
        if _has_known_format(upload):
            refusal = _unusable_image_error("damaged", "The photo is damaged or incomplete.")
        else:
            detail = f"The file is not a photo in a supported format. Send {PHOTO_FORMATS}."
            refusal = Problem(HTTPStatus.UNSUPPORTED_MEDIA_TYPE, "unsupported-image", detail)
    # Raise outside the except block, because the decoder's traceback would keep the decoded pixels in memory.
    raise refusal


def _decode_photo(photo: bytes) -> Image.Image:
    try:
        return _decode_whole(photo)
    except OSError:
        if not photo.startswith(JPEG):
            raise
        # Some phones and messengers omit the end marker. A complete picture decodes the same whatever data follows it,
        # whereas a truncated one takes its missing pixels from that data.
        scans = truncate_after_last_scan(photo)
        picture, other = (_decode_whole(scans + rest + _JPEG_END) for rest in (b"", _MORE_PIXELS))
        if picture.tobytes() != other.tobytes():
            raise
        return picture


def _decode_whole(photo: bytes) -> Image.Image:
    # Pillow reads the pixels of a compressed BMP byte by byte. Its headers contain no lists.
    file = BytesIO(photo) if photo.startswith(b"BM") else LimitedFile(photo)
    with Image.open(file, formats=_FORMATS) as picture:
        memory = picture.width * picture.height * bytes_per_pixel(picture)
        if memory > _MEMORY_MAX:
            max_pixels = _MEMORY_MAX // bytes_per_pixel(picture)
            raise _too_many_pixels_error(
                f"The photo has {picture.width * picture.height:,} pixels; the {picture.format} limit is {max_pixels:,}"
            )
        if picture.format == "JPEG" and picture.width * picture.height * count_scans(photo) > _SCANNED_PIXELS_MAX:
            # The caller tries again without any appended video, whose bytes can look like scans.
            raise OSError("the JPEG has too many scans")
        if picture.format == "AVIF":
            with _large_photo:  # An AVIF can be larger than it declares.
                return _shrink_picture(Image.open(BytesIO(convert_to_png(photo, LONGEST_SIDE)), formats=["PNG"]))
        with _large_photo if memory > _MEMORY_SHARED else nullcontext():
            return _shrink_picture(picture)


def bytes_per_pixel(picture: Image.Image) -> int:
    if picture.format == "JPEG":
        return _BYTES_PER_JPEG_SAMPLE * len(picture.getbands())
    return _BYTES_PER_PIXEL.get(picture.format or "", _DEFAULT_BYTES_PER_PIXEL)


def _shrink_picture(picture: Image.Image) -> Image.Image:
    picture.draft("RGB", _decoded_size(*picture.size))
    picture.load()
    if picture.mode in ("1", "P"):
        # In these modes, Pillow would resize by picking single pixels instead of averaging them.
        picture = picture.convert("RGBA" if picture.has_transparency_data else "RGB")
    elif picture.mode.startswith(("I", "F")):
        white = 0xFFFF if picture.mode.startswith("I;16") else cast(float, picture.getextrema()[1]) or 1
        picture = picture.point(lambda value: value * (255 / white)).convert("L")
    # This filter takes half the time of the default one, and is good enough for a model.
    picture.thumbnail((LONGEST_SIDE, LONGEST_SIDE), Image.Resampling.BOX)
    if picture.has_transparency_data:
        on_white = Image.new("RGB", picture.size, "white")
        with_alpha = picture.convert("RGBA")
        on_white.paste(with_alpha, mask=with_alpha)
        return on_white
    # Converting a picture that is already RGB would copy it.
    return picture if picture.mode == "RGB" else picture.convert("RGB")


def _decoded_size(width: int, height: int) -> tuple[int, int]:
    """Returns the size to request from a decoder that can scale. The decoder returns at least this size."""
    for fraction in (2, 4, 8):
        if MIN_DECODED_SIDE <= math.ceil(max(width, height) / fraction) <= LONGEST_SIDE:
            return max(1, width // fraction), max(1, height // fraction)
    return LONGEST_SIDE, LONGEST_SIDE


def _apply_orientation(picture: Image.Image, exif: bytes) -> Image.Image:
    """Rotates the picture according to the extracted EXIF data, or else the EXIF data that the decoder found."""
    notes = Image.Exif()
    orientation = 1
    with suppress(Exception):  # Broken metadata must not reject a photo.
        notes.load(exif or picture.info.get("exif", b""))
        orientation = notes.get(ExifTags.Base.Orientation, 1)
    # Pillow would otherwise save the metadata that it has read, including comments.
    picture.info.clear()
    picture.getexif()[ExifTags.Base.Orientation] = orientation
    ImageOps.exif_transpose(picture, in_place=True)
    return picture


def _encode_jpeg(picture: Image.Image) -> bytes:
    # Pillow releases the GIL only when it encodes to a real file.
    with _create_anonymous_file() as jpeg:
        picture.save(jpeg, "JPEG", quality=_JPEG_QUALITY)
        jpeg.seek(0)
        return jpeg.read()


def _create_anonymous_file() -> BinaryIO:
    # A Python that was built for an old glibc, such as conda's, lacks this function.
    if sys.platform == "linux" and hasattr(os, "memfd_create"):
        return open(os.memfd_create("photo"), "w+b", buffering=0)
    return tempfile.TemporaryFile(buffering=0)


def _has_known_format(photo: bytes) -> bool:
    return any(accept is None or accept(photo[:16]) for _, accept in map(Image.OPEN.__getitem__, _FORMATS))


def _too_many_pixels_error(detail: str) -> Problem:
    return _unusable_image_error("too-many-pixels", f"{detail}. Save it smaller and send it again.")


def _unusable_image_error(cause: str, detail: str) -> Problem:
    return Problem(HTTPStatus.UNPROCESSABLE_ENTITY, "unusable-image", detail, cause=cause)
