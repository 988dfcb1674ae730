import gc
import io
import random
import struct
import weakref
import zlib
from contextlib import suppress
from functools import cache

import pytest
from PIL import Image, ImageDraw, ImageFilter, PngImagePlugin

from app.domain.problem import Problem
from app.photos.heif import is_truncated
from app.photos.pictures import LONGEST_SIDE, prepare_photo
from tests.common.app.forms import encoded

ORIENTATION = 0x0112
GPS = 0x8825
ALTITUDE_REFERENCE = 5
EXIF_BYTE = 1
EXIF_TEXT = 2
MEGABYTE = 1_000_000


def decoded(jpeg: bytes) -> Image.Image:
    picture = Image.open(io.BytesIO(jpeg))
    picture.load()
    return picture


def scene(mode: str = "RGB") -> Image.Image:
    """Returns a test picture: red at the top, blue at the bottom, green on the left, and noise in between."""
    picture = Image.effect_noise((400, 300), 60).convert("RGB")
    draw = ImageDraw.Draw(picture)
    draw.rectangle((50, 0, 400, 140), "red")
    draw.rectangle((50, 160, 400, 300), "blue")
    draw.rectangle((0, 0, 50, 300), "green")
    return picture.filter(ImageFilter.GaussianBlur(2)).convert(mode)


def color_at(picture: Image.Image, x: float, y: float) -> str:
    """Returns the scene's colour at a position, given as fractions of the picture's width and height."""
    position = int(x * picture.width), int(y * picture.height)
    red, green, blue = picture.convert("RGB").getpixel(position)  # type: ignore[misc]
    return max((red, "red"), (green, "green"), (blue, "blue"))[1]


def photo_with_mistyped_exif(picture: Image.Image, format: str) -> io.BytesIO:
    """Returns a rotated photo whose EXIF altitude reference is text, although the standard requires a byte."""
    exif = Image.Exif()
    exif.endian = "<"
    exif[ORIENTATION] = 6
    exif.get_ifd(GPS)[ALTITUDE_REFERENCE] = b"\0"
    file = encoded(picture, format, exif=exif.tobytes()).getvalue()
    standard, odd = (struct.pack("<HHI", ALTITUDE_REFERENCE, type, 1) for type in (EXIF_BYTE, EXIF_TEXT))
    assert file.count(standard) == 1
    return io.BytesIO(file.replace(standard, odd))


def png_of_size(width: int, height: int) -> io.BytesIO:
    """Returns a PNG without pixel data. Only the header is read before the size check."""

    def chunk(kind: bytes, data: bytes) -> bytes:
        return struct.pack(">I", len(data)) + kind + data + struct.pack(">I", zlib.crc32(kind + data))

    head = chunk(b"IHDR", struct.pack(">IIBBBBB", width, height, 8, 2, 0, 0, 0))
    return io.BytesIO(b"\x89PNG\r\n\x1a\n" + head + chunk(b"IDAT", zlib.compress(b"")) + chunk(b"IEND", b""))


@pytest.mark.parametrize("format", ["JPEG", "PNG", "WEBP", "HEIF", "AVIF", "GIF", "TIFF", "BMP", "MPO"])
def test_photo_becomes_a_jpeg_of_bounded_size(format: str) -> None:
    photo = decoded(prepare_photo(encoded(Image.new("RGB", (2100, 1050), "red"), format)))
    assert (photo.format, photo.size) == ("JPEG", (LONGEST_SIDE, LONGEST_SIDE // 2))


@pytest.mark.parametrize(
    ("taken", "kept"),
    [
        ((1600, 1200), (800, 600)),
        ((4032, 3024), (1008, 756)),
        ((2048, 1), (1024, 1)),
        ((2049, 1000), (1024, 500)),
        ((1200, 900), (1024, 768)),
        ((1534, 1000), (1024, 668)),
    ],
)
def test_large_jpeg_is_decoded_at_reduced_scale(taken: tuple[int, int], kept: tuple[int, int]) -> None:
    assert decoded(prepare_photo(encoded(Image.new("RGB", taken), "JPEG"))).size == kept


@pytest.mark.parametrize(("taken", "kept"), [((5000, 1), (1024, 1)), ((1, 5000), (1, 1024))])
def test_thin_picture_keeps_one_pixel(taken: tuple[int, int], kept: tuple[int, int]) -> None:
    assert decoded(prepare_photo(encoded(Image.new("RGB", taken), "PNG"))).size == kept


def test_small_photo_is_not_upscaled() -> None:
    assert decoded(prepare_photo(encoded(Image.new("RGB", (20, 10)), "PNG"))).size == (20, 10)


def test_exif_rotation_is_applied_and_metadata_removed() -> None:
    picture = Image.new("RGB", (400, 200), "white")
    exif = Image.Exif()
    exif[ORIENTATION] = 6
    exif[GPS] = {1: "N", 2: (37.0, 33.0, 0.0)}
    photo = decoded(prepare_photo(encoded(picture, "JPEG", exif=exif, comment=b"at home")))
    assert photo.size == (200, 400), "the photo was not rotated upright"
    assert not photo.getexif(), "the photo still has EXIF data"
    assert "comment" not in photo.info


@pytest.mark.parametrize("format", ["JPEG", "PNG", "WEBP", "HEIF", "AVIF", "TIFF"])
def test_rotation_tolerates_mistyped_exif(format: str) -> None:
    photo = decoded(prepare_photo(photo_with_mistyped_exif(scene(), format)))
    assert photo.size == (300, 400)
    assert [color_at(photo, *position) for position in ((0.2, 0.5), (0.8, 0.5), (0.5, 0.05))] == [
        "blue",
        "red",
        "green",
    ]
    assert not photo.getexif()


@pytest.mark.parametrize("format", ["PNG", "WEBP", "AVIF"])
def test_transparent_photo_is_rotated(format: str) -> None:
    picture = scene("RGBA")
    picture.putpixel((0, 0), (0, 0, 0, 0))
    assert decoded(prepare_photo(photo_with_mistyped_exif(picture, format))).size == (300, 400)


@pytest.mark.parametrize("xmp", ['<a tiff:Orientation="6"/>', "<tiff:Orientation>6</tiff:Orientation>"])
def test_xmp_orientation_applies_unless_exif_has_one(xmp: str) -> None:
    notes = PngImagePlugin.PngInfo()
    notes.add_itxt("XML:com.adobe.xmp", xmp)
    upright = Image.Exif()
    upright[ORIENTATION] = 1
    assert decoded(prepare_photo(encoded(scene(), "PNG", pnginfo=notes))).size == (300, 400)
    assert decoded(prepare_photo(encoded(scene(), "AVIF", xmp=xmp.encode()))).size == (300, 400)
    assert decoded(prepare_photo(encoded(scene(), "PNG", pnginfo=notes, exif=upright))).size == (400, 300)


def test_png_tolerates_large_or_broken_metadata() -> None:
    notes = PngImagePlugin.PngInfo()
    notes.add_text("prompt", "a" * 2 * MEGABYTE, zip=True)
    file = encoded(scene(), "PNG", icc_profile=bytes(2 * MEGABYTE), pnginfo=notes).getvalue()
    broken = struct.pack(">I4s4sI", 4, b"tIME", b"soon", 0)
    end_of_head = 33
    photo = decoded(prepare_photo(io.BytesIO(file[:end_of_head] + broken + file[end_of_head:])))
    assert color_at(photo, 0.5, 0.2) == "red"


def video(seed: int = 0) -> bytes:
    """Returns the video that a phone appends to a motion photo. Like real frames, it can contain any JPEG marker."""
    return b"MotionPhoto_Data\0\0\0\x18ftypmp42\0\0\0\0isommp42" + random.Random(seed).randbytes(50_000)


KINDS_OF_JPEG = {"baseline": {}, "progressive": {"progressive": True}, "restarts": {"restart_marker_rows": 1}}


@pytest.mark.parametrize("kind", KINDS_OF_JPEG)
@pytest.mark.parametrize("mode", ["RGB", "L", "CMYK"])
def test_jpeg_without_end_marker_is_accepted(kind: str, mode: str) -> None:
    file = encoded(scene(mode), "JPEG", **KINDS_OF_JPEG[kind]).getvalue()
    expected = prepare_photo(io.BytesIO(file))
    second_picture = encoded(Image.new("L", (40, 30)), "JPEG").getvalue()
    for trailer in (b"", b"\xff", b"SEFT\0\xff\1" * 9, second_picture, *map(video, range(10))):
        assert prepare_photo(io.BytesIO(file[:-2] + trailer)) == expected, trailer[:20]


@pytest.mark.parametrize(
    ("kind", "share"),
    [("baseline", 0.3), ("baseline", 0.9), ("restarts", 0.3), ("restarts", 0.8), ("progressive", 0.3)],
)
def test_truncated_jpeg_with_video_trailer_is_rejected(kind: str, share: float) -> None:
    file = encoded(scene(), "JPEG", **KINDS_OF_JPEG[kind]).getvalue()
    with pytest.raises(Problem) as refused:
        prepare_photo(io.BytesIO(file[: int(share * len(file))] + video()))
    assert (refused.value.status, refused.value.cause) == (422, "damaged")


@pytest.mark.parametrize("format", ["JPEG", "PNG", "WEBP", "HEIF", "AVIF", "GIF", "TIFF", "BMP"])
def test_video_trailer_is_ignored(format: str) -> None:
    file = scene_as(format)
    expected = prepare_photo(io.BytesIO(file))
    end_mark = {"PNG": 12, "GIF": 1}.get(format, 0)
    for length in {len(file), len(file) - end_mark}:
        assert prepare_photo(io.BytesIO(file[:length] + video())) == expected


@cache
def scene_as(format: str) -> bytes:
    return encoded(scene(), format.split()[-1], **({"progressive": True} if " " in format else {})).getvalue()


@pytest.mark.parametrize("share", [0.3, 0.6, 0.9, 0.99])
@pytest.mark.parametrize("format", ["JPEG", "progressive JPEG", "PNG", "WEBP", "HEIF", "AVIF", "GIF", "TIFF", "BMP"])
def test_truncated_photo_is_rejected_as_damaged(format: str, share: float) -> None:
    file = scene_as(format)
    with pytest.raises(Problem) as refused:
        prepare_photo(io.BytesIO(file[: int(share * len(file))]))
    assert (refused.value.status, refused.value.cause) == (422, "damaged")


@cache
def tiled_heic() -> bytes:
    """Returns a HEIC that consists of tiles, like a phone's."""
    return encoded(scene(), "HEIF", tile_size=128, xmp=b"<notes/>").getvalue()


@pytest.mark.parametrize("share", [0.2, 0.6, 0.9])
def test_heic_with_missing_tiles_is_rejected_as_damaged(share: float) -> None:
    file = tiled_heic()
    assert color_at(decoded(prepare_photo(io.BytesIO(file))), 0.9, 0.9) == "blue"
    with pytest.raises(Problem) as refused:
        prepare_photo(io.BytesIO(file[: int(share * len(file))]))
    assert (refused.value.status, refused.value.cause) == (422, "damaged")


def test_heic_with_truncated_metadata_is_not_truncated() -> None:
    pictures = tiled_heic().removesuffix(b"<notes/>")
    assert len(pictures) < len(tiled_heic())
    assert not is_truncated(pictures)
    assert is_truncated(pictures[:-1])


@pytest.mark.parametrize(
    ("format", "mode", "white"),
    [("PNG", "I;16", 65535), ("TIFF", "I;16", 65535), ("TIFF", "I", 2**31 - 1), ("TIFF", "F", 1)],
)
@pytest.mark.parametrize("width", [400, 2000])
def test_high_bit_depth_greyscale_is_scaled_to_8_bits(format: str, mode: str, white: int, width: int) -> None:
    picture = Image.new(mode, (width, 100), white * 0.4 if mode == "F" else white * 2 // 5)
    picture.paste(white, (0, 0, width // 2, 100))
    photo = decoded(prepare_photo(encoded(picture, format)))
    assert photo.getpixel((photo.width - 9, 9)) == pytest.approx((102, 102, 102), abs=1), (
        "the pixel values were not scaled"
    )


@pytest.mark.parametrize("format", ["GIF", "PNG", "WEBP", "AVIF", "TIFF"])
def test_animation_uses_first_frame(format: str) -> None:
    more = [Image.new("RGB", (400, 300), "white")] * 2
    photo = decoded(prepare_photo(encoded(scene(), format, save_all=True, append_images=more)))
    assert (color_at(photo, 0.5, 0.2), color_at(photo, 0.5, 0.8)) == ("red", "blue")


@pytest.mark.parametrize("mode", ["1", "P"])
def test_downscaling_keeps_thin_lines(mode: str) -> None:
    stripes = Image.new("L", (4096, 64), "white")
    for x in range(1, 4096, 4):
        stripes.paste("black", (x, 0, x + 2, 64))
    photo = decoded(prepare_photo(encoded(stripes.convert(mode), "PNG")))
    assert photo.getpixel((500, 5)) == pytest.approx((127, 127, 127), abs=3), "the pixels were not averaged"


def test_transparency_becomes_white() -> None:
    photo = decoded(prepare_photo(encoded(Image.new("RGBA", (10, 10), (255, 0, 0, 0)), "PNG")))
    assert photo.getpixel((5, 5)) == (255, 255, 255)


@pytest.mark.parametrize("mode", ["L", "P", "CMYK", "1"])
def test_all_colour_modes_are_accepted(mode: str) -> None:
    format = "JPEG" if mode == "CMYK" else "PNG"
    assert decoded(prepare_photo(encoded(Image.new(mode, (10, 10)), format))).mode == "RGB"


@pytest.mark.parametrize(
    ("file", "status"),
    [
        pytest.param(io.BytesIO(b""), 422, id="empty"),
        pytest.param(io.BytesIO(b"I am not a photo"), 415, id="text"),
        pytest.param(encoded(Image.new("RGB", (9, 9)), "PPM"), 415, id="ppm"),
        pytest.param(io.BytesIO(encoded(Image.new("RGB", (900, 900)), "JPEG").read()[:2000]), 422, id="truncated"),
        pytest.param(io.BytesIO(encoded(Image.new("RGB", (9, 9)), "JPEG").read(20)), 422, id="only its start"),
        pytest.param(png_of_size(0, 0), 422, id="no pixels"),
        pytest.param(png_of_size(6000, 6000), 422, id="bomb"),
        pytest.param(png_of_size(60000, 60000), 422, id="large bomb"),
    ],
)
def test_unusable_photo_is_rejected(file: io.BytesIO, status: int) -> None:
    with pytest.raises(Problem) as refused:
        prepare_photo(file)
    assert refused.value.status == status


def test_refused_file_is_freed_without_garbage_collection() -> None:
    file = io.BytesIO(video())
    reference = weakref.ref(file)
    gc.disable()
    try:
        with suppress(Problem):
            prepare_photo(file)
        del file
        assert reference() is None
    finally:
        gc.enable()
