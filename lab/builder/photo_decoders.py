"""Prints the versions of the photo decoders inside the wheels of Pillow and pillow-heif, as JSON.

It runs in the image and asks the libraries themselves. Their file names have only ABI versions, and Pillow's own bill
of materials omits some of them. PNG uses the system's zlib, which is a Debian package.
"""

import ctypes
import json
import re
import sys

import pillow_heif
from PIL import _avif, _imaging, features


def read_versions() -> dict[str, str]:
    """Return the versions by ``vendor:product``, as in a CPE name. Fail if a library does not report its version."""
    reports = {
        "aomedia:libavif": features.version("avif"),
        "libjpeg-turbo:libjpeg-turbo": features.version("libjpeg_turbo"),
        "libtiff:libtiff": features.version("libtiff"),
        "struktur:libde265": pillow_heif.libheif_info()["decoders"]["libde265"],
        "struktur:libheif": pillow_heif.libheif_version(),
        "videolan:dav1d": _avif.codec_versions().partition("dav1d")[2],
        "webmproject:libwebp": features.version("webp"),
        # libtiff decompresses with these two.
        "facebook:zstandard": _call_linked_function("ZSTD_versionString"),
        "tukaani:xz": _call_linked_function("lzma_version_string"),
    }
    return {library: _parse_version(library, report) for library, report in reports.items()}


def _call_linked_function(name: str) -> str:
    function = ctypes.CDLL(_imaging.__file__)[name]
    function.restype = ctypes.c_char_p
    return str(function().decode())


def _parse_version(library: str, report: str | None) -> str:
    if match := re.search(r"\d+(\.\d+)+", report or ""):
        return match.group()
    raise ValueError(f"{library} reports {report!r} instead of its version")


if __name__ == "__main__":
    json.dump(read_versions(), sys.stdout)
