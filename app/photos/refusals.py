"""The errors of decoding a photo. The processes that report them do not load Pillow."""

from http import HTTPStatus

from app.domain.problem import Problem

PHOTO_FORMATS = "JPEG, PNG, WebP, HEIC, AVIF, GIF, TIFF or BMP"
DAMAGED = "damaged"
LARGE = "large"
"""The cause with which the spare decoder declines a photo. No client gets it."""


class DecoderUnavailable(Exception):
    """The decoder has failed for a reason other than the photo, so a retry may succeed."""


def unsupported_format_error() -> Problem:
    detail = f"The file is not a photo in a supported format. Send {PHOTO_FORMATS}."
    return Problem(HTTPStatus.UNSUPPORTED_MEDIA_TYPE, "unsupported-image", detail)


def too_many_pixels_error(reason: str) -> Problem:
    return unusable_image_error("too-many-pixels", f"{reason}. Save it smaller and send it again.")


def unusable_image_error(cause: str, detail: str) -> Problem:
    return Problem(HTTPStatus.UNPROCESSABLE_ENTITY, "unusable-image", detail, cause=cause)
