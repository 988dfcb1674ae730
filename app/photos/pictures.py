"""Photos as they come in: checked, turned upright, shrunk, and without anything but the picture."""

import asyncio
import math
import os
import random
import threading
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import nullcontext, suppress
from http import HTTPStatus
from io import BytesIO
from typing import Any, BinaryIO, TypeVar, cast

import pi_heif
from PIL import ExifTags, Image, ImageOps, TiffImagePlugin

from app.photos.avif import as_png
from app.photos.jpeg import JPEG, up_to_last_scan
from app.photos.metadata import divide
from app.problem import Problem

LONGEST_SIDE = 1024
"""Pixels. The model looks at less."""
ENOUGH = 768
"""A JPEG whose half, quarter or eighth has between so many pixels and ``LONGEST_SIDE`` is decoded at that fraction and
kept so. To decode more and scale that down takes four times the work: 35 ms of CPU instead of 8 for what the page
sends, which has 1,600 pixels."""

pi_heif.register_heif_opener(thumbnails=False, depth_images=False, aux_images=False)
PHOTO_FORMATS = "JPEG, PNG, WebP, HEIC, AVIF, GIF, TIFF or BMP"
_FORMATS = ("JPEG", "PNG", "WEBP", "AVIF", "HEIF", "GIF", "TIFF", "BMP")
"""Tried in this order. AVIF's decoder knows when a file is HEIF after all, and not the other way round."""
# Pillow's own reader takes minutes for millions of tiles, which fit into a small file.
TiffImagePlugin.READ_LIBTIFF = True
_JPEG_QUALITY = 85
DECODERS = 2
"""Decoding is work for a core each."""
_DECODERS_NICENESS = 10
"""Linux counts it by thread. With more photos than can be prepared, probes are answered late instead of never."""

_MEMORY_MAX = 450_000_000
"""Bytes that decoding a photo may take, whatever few bytes it came in."""
_MEMORY_SHARED = 130_000_000
"""Photos that take more are decoded one at a time. Twelve megapixels, which most phones make, take less."""
_MEMORY_BY_PIXEL = {"HEIF": 9, "AVIF": 12, "WEBP": 17}
_MEMORY_BY_PIXEL_ELSE = 10
"""Bytes, measured: what the decoder has of its own, and Pillow's copies of four bytes for a pixel."""
_MEMORY_BY_JPEG_SAMPLE = 2
"""A JPEG is decoded at a fraction, but a progressive one has all of its coefficients in memory meanwhile."""

_JPEG_END = b"\xff\xd9"
_NOISE = random.Random(0).randbytes(4096).replace(b"\xff", b"")
_MORE_PIXELS = _NOISE + b"".join(bytes((0xFF, restart)) + _NOISE for restart in range(0xD0, 0xD8))
"""A decoder that lacks pixels takes them from this, also one that waits for a restart marker."""

T = TypeVar("T")

_large_photo = threading.Lock()


class Decoders:
    """A few threads for the work on photos: neither the event loop nor the memory suffers from many at a time."""

    def __init__(self) -> None:
        self._threads = ThreadPoolExecutor(
            DECODERS, thread_name_prefix="decoder", initializer=os.nice, initargs=(_DECODERS_NICENESS,)
        )
        _load()

    async def run(self, work: Callable[..., T], *args: Any) -> T:
        return await asyncio.get_running_loop().run_in_executor(self._threads, work, *args)

    def close(self) -> None:
        self._threads.shutdown(wait=False, cancel_futures=True)


def _load() -> None:
    """Pillow loads its parts when they are first used, and a scan would wait for 70 ms of CPU."""
    Image.init()
    file, turned = BytesIO(), Image.Exif()
    turned[ExifTags.Base.Orientation] = 3
    Image.new("RGB", (1, 1)).save(file, "JPEG", exif=turned)
    file.seek(0)
    prepare(file)


def prepare(file: BinaryIO) -> bytes:
    """An upload as an upright JPEG of at most ``LONGEST_SIDE``, without metadata. Raises ``Problem``."""
    photo, exif = divide(file.read())
    if not photo:
        raise _unusable("empty", "The photo is empty: its file holds nothing.")
    try:
        return _encode(_turn_upright(_decode(photo), exif))
    except Problem:
        raise
    except Image.DecompressionBombError:
        refusal = _too_many_pixels("The photo has too many pixels")
    except Exception:
        # Decoders of damaged files raise nearly anything: OSError, SyntaxError, ValueError, struct.error, …
        if _has_known_format(photo):
            refusal = _unusable("damaged", "The photo is damaged or incomplete.")
        else:
            detail = f"The file is no photo of a format that is known here. Send {PHOTO_FORMATS}."
            refusal = Problem(HTTPStatus.UNSUPPORTED_MEDIA_TYPE, "unsupported-image", detail)
    # Only here: with the decoder's error it would hold all that was decoded so far.
    raise refusal


def _decode(photo: bytes) -> Image.Image:
    try:
        return _decode_whole(photo)
    except OSError:
        if not photo.startswith(JPEG):
            raise
        # Some phones and messengers leave out the mark at the end. If no pixel is missing, the picture is the same
        # whatever follows; if the file was cut, what follows is taken for its rest.
        scans = up_to_last_scan(photo)
        picture, other = (_decode_whole(scans + rest + _JPEG_END) for rest in (b"", _MORE_PIXELS))
        if picture.tobytes() != other.tobytes():
            raise
        return picture


def _decode_whole(photo: bytes) -> Image.Image:
    with Image.open(BytesIO(photo), formats=_FORMATS) as picture:
        memory = picture.width * picture.height * memory_by_pixel(picture)
        if memory > _MEMORY_MAX:
            most = _MEMORY_MAX // memory_by_pixel(picture)
            raise _too_many_pixels(
                f"The photo has {picture.width * picture.height:,} pixels; {most:,} are the most for {picture.format}"
            )
        if picture.format == "AVIF":
            with _large_photo:  # which it may be without saying so
                return _shrink(Image.open(BytesIO(as_png(photo, LONGEST_SIDE)), formats=["PNG"]))
        with _large_photo if memory > _MEMORY_SHARED else nullcontext():
            return _shrink(picture)


def memory_by_pixel(picture: Image.Image) -> int:
    if picture.format == "JPEG":
        return _MEMORY_BY_JPEG_SAMPLE * len(picture.getbands())
    return _MEMORY_BY_PIXEL.get(picture.format or "", _MEMORY_BY_PIXEL_ELSE)


def _shrink(picture: Image.Image) -> Image.Image:
    picture.draft("RGB", _decoded_size(*picture.size))
    picture.load()
    if picture.mode in ("1", "P"):
        # Of these, Pillow would pick single pixels instead of their means.
        picture = picture.convert("RGBA" if picture.has_transparency_data else "RGB")
    elif picture.mode.startswith(("I", "F")):
        white = 0xFFFF if picture.mode.startswith("I;16") else cast(float, picture.getextrema()[1]) or 1
        picture = picture.point(lambda value: value * (255 / white)).convert("L")
    # Half the work of the default filter, which no model sees the difference to.
    picture.thumbnail((LONGEST_SIDE, LONGEST_SIDE), Image.Resampling.BOX)
    if picture.has_transparency_data:
        on_white = Image.new("RGB", picture.size, "white")
        with_alpha = picture.convert("RGBA")
        on_white.paste(with_alpha, mask=with_alpha)
        return on_white
    # To convert what is RGB already would copy it.
    return picture if picture.mode == "RGB" else picture.convert("RGB")


def _decoded_size(width: int, height: int) -> tuple[int, int]:
    """What a decoder is asked for that knows fractions. It gives that or more."""
    for fraction in (2, 4, 8):
        if ENOUGH <= math.ceil(max(width, height) / fraction) <= LONGEST_SIDE:
            return max(1, width // fraction), max(1, height // fraction)
    return LONGEST_SIDE, LONGEST_SIDE


def _turn_upright(picture: Image.Image, exif: bytes) -> Image.Image:
    """By the EXIF that was taken out of the file, or else by what the decoder has found."""
    notes, orientation = Image.Exif(), 1
    with suppress(Exception):  # Nothing in there may stop a photo.
        notes.load(exif or picture.info.get("exif", b""))
        orientation = notes.get(ExifTags.Base.Orientation, 1)
    # Pillow writes what it has read, comments too.
    picture.info.clear()
    picture.getexif()[ExifTags.Base.Orientation] = orientation
    ImageOps.exif_transpose(picture, in_place=True)
    return picture


def _encode(picture: Image.Image) -> bytes:
    # Pillow lets go of Python's lock while it encodes into a file, and into nothing else.
    with open(os.memfd_create("photo"), "w+b", buffering=0) as jpeg:
        picture.save(jpeg, "JPEG", quality=_JPEG_QUALITY)
        jpeg.seek(0)
        return jpeg.readall()


def _has_known_format(photo: bytes) -> bool:
    return any(accept is None or accept(photo[:16]) for _, accept in map(Image.OPEN.__getitem__, _FORMATS))


def _too_many_pixels(sentence: str) -> Problem:
    return _unusable("too-many-pixels", f"{sentence}. Save it smaller and send it again.")


def _unusable(cause: str, detail: str) -> Problem:
    return Problem(HTTPStatus.UNPROCESSABLE_ENTITY, "unusable-image", detail, cause=cause)
