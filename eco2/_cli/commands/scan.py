"""Scan photos, and print how to dispose of each item.

It exits with 1 if a photo gets no answer. To read a photo from standard input, pass - as its name.
"""

from argparse import ArgumentParser, Namespace

from eco2._base.paths import Checkout
from eco2._cli.arguments import add_api_url

EXAMPLE = "--language ko can.jpg bottle.heic"


def add_arguments(parser: ArgumentParser) -> None:
    add = parser.add_argument
    add("photos", nargs="+", metavar="PHOTO", help="a JPEG, PNG, WebP, HEIC, AVIF, GIF, TIFF or BMP of up to 10 MB")
    add("--json", action="store_true", help="print each scan's final status as one line of JSON")
    add("--language", choices=("en", "ko"), help="the answer's language (default: ko in a Korean locale, otherwise en)")
    add_api_url(parser)
    add("--user", default="me", help="the user who earns the rewards, unless TOKEN is set (default: me)")


def run(checkout: Checkout, arguments: Namespace) -> int:
    from eco2._cli.scan.command import scan_photos

    return scan_photos(
        checkout,
        arguments.photos,
        url=arguments.url,
        user=arguments.user,
        language=arguments.language,
        as_json=arguments.json,
    )
