"""Encodes pictures, and builds the parts of a form."""

import io

from PIL import Image

PLAIN = "multipart/form-data; boundary=b"


def part(head: str, data: bytes) -> bytes:
    return f"--b\r\n{head}\r\n\r\n".encode() + data + b"\r\n"


def png() -> bytes:
    file = io.BytesIO()
    Image.new("RGB", (40, 40), "red").save(file, "PNG")
    return file.getvalue()


def encoded(picture: Image.Image, format: str, **options: object) -> io.BytesIO:
    file = io.BytesIO()
    picture.save(file, format, **options)
    file.seek(0)
    return file
