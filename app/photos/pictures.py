"""Validates uploaded photos, rotates them upright, shrinks them and removes their metadata.

An animation or a motion photo gives its first frame. Colour profiles are ignored, and transparent areas become white.

Nothing here limits the memory or the time that a photo takes. Prepare a user's photo only through ``pool.py``.
"""

import math
import random
import re
from collections.abc import Callable
from contextlib import suppress
from io import BytesIO
from typing import BinaryIO, cast

import pillow_heif
from PIL import AvifImagePlugin, ExifTags, Image, ImageOps, TiffImagePlugin, WebPImagePlugin  # noqa: F401

from app.domain.problem import Problem
from app.photos import heif
from app.photos.jpeg import JPEG, JPEG_END, truncate_after_last_scan
from app.photos.metadata import PNG, split_metadata
from app.photos.refusals import DAMAGED, LARGE, too_many_pixels_error, unsupported_format_error, unusable_image_error

LONGEST_SIDE = 1024
"""The limit in pixels. Models use a lower resolution than this."""
MIN_DECODED_SIDE = 768
"""A JPEG is decoded at 1/2, 1/4 or 1/8 scale if its longest side is then between this and ``LONGEST_SIDE``.

Decoding at a larger scale and resizing takes four times the CPU time for the page's uploads of 1,600 pixels.
"""

# Importing a plugin registers it. Pillow would otherwise load all of its plugins during the first photo.
Image.preinit()
# Each thread's memory counts towards the limit, so their number must not follow the node's cores.
pillow_heif.register_heif_opener(thumbnails=False, depth_images=False, aux_images=False, decode_threads=2)
AvifImagePlugin.DEFAULT_MAX_THREADS = 1
_FORMATS = ("JPEG", "PNG", "WEBP", "AVIF", "HEIF", "GIF", "TIFF", "BMP")
"""Formats are tried in this order, because the AVIF decoder rejects HEIF files but not the other way round."""
# Pillow's own reader takes minutes for millions of tiles, which fit into a small file.
TiffImagePlugin.READ_LIBTIFF = True
_SLOW_FORMATS = ("HEIF", "AVIF")
"""Their video codecs need several times the CPU time of the others for an ordinary photo."""
_JPEG_QUALITY = 85

_PIXELS_MAX = {"HEIF": 50_500_000, "AVIF": 37_500_000, "WEBP": 26_500_000}
_DEFAULT_PIXELS_MAX = 45_000_000
_JPEG_SAMPLES_MAX = 225_000_000
"""A JPEG has one sample for each pixel and colour component."""

_XMP_ORIENTATION = re.compile(rb"""tiff:Orientation(?:=["']|>)([1-8])""")

_NOISE = random.Random(0).randbytes(4096).replace(b"\xff", b"")
_MORE_PIXELS = _NOISE + b"".join(bytes((0xFF, restart)) + _NOISE for restart in range(0xD0, 0xD8))
"""Filler that a decoder reads as pixels if the file is truncated, even if it is waiting for a restart marker."""


def prepare_photo(file: BinaryIO, pixel_share: float = 1, on_slow_codec: Callable[[], None] | None = None) -> bytes:
    """Returns an upright JPEG of at most ``LONGEST_SIDE`` pixels, without metadata.

    Raises ``Problem`` or ``MemoryError``. A photo above ``pixel_share`` of its format's pixel limit is ``LARGE``.
    ``on_slow_codec`` is called between reading the header and decoding the pixels of a slow format.
    """
    upload = file.read()
    if not upload:
        raise unusable_image_error("empty", "The photo is empty: the file has 0 bytes.")
    try:
        photo, exif = split_metadata(upload)
        picture = _decode_photo(photo, pixel_share, on_slow_codec)
        return _encode_upright(picture, _read_orientation(upload, exif or picture.info.get("exif", b"")))
    except (Problem, MemoryError):
        raise
    except Image.DecompressionBombError:
        raise too_many_pixels_error("The photo has too many pixels") from None
    except Exception as error:
        if "memory" in str(error).lower():  # libheif and libavif have no exception for this.
            raise MemoryError from None
        # Decoders of damaged files raise nearly anything: OSError, SyntaxError, ValueError, struct.error, …
        if _has_known_format(upload):
            raise unusable_image_error(DAMAGED, "The photo is damaged or incomplete.") from None
        raise unsupported_format_error() from None


def _decode_photo(photo: bytes, pixel_share: float, on_slow_codec: Callable[[], None] | None) -> Image.Image:
    try:
        return _decode_whole(photo, pixel_share, on_slow_codec)
    except OSError:
        if not photo.startswith(JPEG):
            raise
        # Some phones and messengers omit the end marker. A complete picture decodes the same whatever data follows it,
        # whereas a truncated one takes its missing pixels from that data.
        scans = truncate_after_last_scan(photo)
        picture, other = (_decode_whole(scans + rest + JPEG_END) for rest in (b"", _MORE_PIXELS))
        if picture.tobytes() != other.tobytes():
            raise
        return picture


def _decode_whole(photo: bytes, pixel_share: float = 1, on_slow_codec: Callable[[], None] | None = None) -> Image.Image:
    with Image.open(BytesIO(photo), formats=_FORMATS) as picture:
        pixels = picture.width * picture.height
        limit = _get_pixel_limit(picture)
        if pixels > limit:
            raise too_many_pixels_error(f"The photo has {pixels:,} pixels; the {picture.format} limit is {limit:,}")
        # A JPEG is decoded at a reduced scale, so its pixels say little about its cost.
        if pixels > limit * pixel_share and picture.format != "JPEG":
            raise unusable_image_error(LARGE, "The photo is too large for this decoder.")
        if picture.format == "HEIF" and heif.is_truncated(photo):
            raise EOFError
        if on_slow_codec and picture.format in _SLOW_FORMATS:
            on_slow_codec()
        return _shrink_picture(picture)


def _get_pixel_limit(picture: Image.Image) -> int:
    if picture.format == "JPEG":
        return _JPEG_SAMPLES_MAX // len(picture.getbands())
    return _PIXELS_MAX.get(picture.format or "", _DEFAULT_PIXELS_MAX)


def _shrink_picture(picture: Image.Image) -> Image.Image:
    picture.draft("RGB", _decoded_size(*picture.size))
    picture.load()
    if picture.mode in ("1", "P"):
        # In these modes, Pillow would resize by picking single pixels instead of averaging them.
        picture = picture.convert("RGBA" if picture.has_transparency_data else "RGB")
    elif picture.mode.startswith(("I", "F")):
        white = 0xFFFF if picture.mode.startswith("I;16") else cast(float, picture.getextrema()[1]) or 1
        picture = picture.point(lambda value: value * (255 / white)).convert("L")
    size = _shrunk_size(*picture.size)
    # Resizing also makes a copy, whose metadata may be cleared. An opened JPEG allows that too, but a WebP does not.
    if size != picture.size or picture.format != "JPEG":
        # This filter takes half the time of the default one, and is good enough for a model.
        picture = picture.resize(size, Image.Resampling.BOX, reducing_gap=2)
    if picture.has_transparency_data:
        on_white = Image.new("RGB", picture.size, "white")
        with_alpha = picture.convert("RGBA")
        on_white.paste(with_alpha, mask=with_alpha)
        on_white.info = picture.info
        return on_white
    # Converting a picture that is already RGB would copy it.
    return picture if picture.mode == "RGB" else picture.convert("RGB")


def _decoded_size(width: int, height: int) -> tuple[int, int]:
    """Returns the size to request from a decoder that can scale. The decoder returns at least this size."""
    for fraction in (2, 4, 8):
        if MIN_DECODED_SIDE <= math.ceil(max(width, height) / fraction) <= LONGEST_SIDE:
            return max(1, width // fraction), max(1, height // fraction)
    return LONGEST_SIDE, LONGEST_SIDE


def _shrunk_size(width: int, height: int) -> tuple[int, int]:
    scale = min(1, LONGEST_SIDE / max(width, height))
    return max(1, round(width * scale)), max(1, round(height * scale))


def _read_orientation(upload: bytes, exif: bytes) -> object:
    notes = Image.Exif()
    with suppress(Exception):  # Broken metadata must not reject a photo.
        notes.load(exif)
        return notes[ExifTags.Base.Orientation]
    may_use_xmp = upload.startswith(PNG) or upload[4:12] in (b"ftypavif", b"ftypavis")
    return int(xmp[1]) if may_use_xmp and (xmp := _XMP_ORIENTATION.search(upload)) else 1


def _encode_upright(picture: Image.Image, orientation: object) -> bytes:
    # Pillow would otherwise save the metadata that it has read, including comments.
    picture.info.clear()
    picture.getexif()[ExifTags.Base.Orientation] = orientation
    ImageOps.exif_transpose(picture, in_place=True)
    jpeg = BytesIO()
    picture.save(jpeg, "JPEG", quality=_JPEG_QUALITY)
    return jpeg.getvalue()


def _has_known_format(photo: bytes) -> bool:
    return any(accept is None or accept(photo[:16]) for _, accept in map(Image.OPEN.__getitem__, _FORMATS))
