"""The upload baseline: FastAPI and Pillow with their defaults. It prepares a photo as the API does, and discards it."""

import uuid
from io import BytesIO
from typing import BinaryIO

from fastapi import FastAPI, UploadFile
from PIL import Image, ImageOps

SIDE = 800
"""The longest side to which the API scales the benchmark photo."""
JPEG_QUALITY = 85

app = FastAPI()


@app.post("/classify/async", status_code=202)
def classify(image: UploadFile) -> dict[str, str]:
    """Runs in FastAPI's thread pool, so Pillow can use all cores."""
    scale_photo(image.file)
    return {"task_id": str(uuid.uuid4())}


def scale_photo(file: BinaryIO) -> bytes:
    output = BytesIO()
    with Image.open(file) as picture:
        picture.thumbnail((SIDE, SIDE))
        ImageOps.exif_transpose(picture, in_place=True)
        picture.save(output, "JPEG", quality=JPEG_QUALITY)
    return output.getvalue()
