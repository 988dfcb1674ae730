"""Write the app image's software bill of materials (CycloneDX).

It lists the Python packages, Debian packages and photo decoders in the lab's build of the image.
"""

from argparse import ArgumentParser, Namespace
from pathlib import Path

from eco2._base.paths import Checkout


def add_arguments(parser: ArgumentParser) -> None:
    default = Path(".lab/sbom/app.cdx.json")
    parser.add_argument(
        "--out", type=Path, default=default, metavar="FILE", help=f"the file to write (default: {default})"
    )


def run(checkout: Checkout, arguments: Namespace) -> None:
    from lab.extras import load_extras

    load_extras()
    from lab.builder.sbom import write_sbom

    write_sbom(checkout, arguments.out)
