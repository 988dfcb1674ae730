"""Tests that the images' lock files, their only source of packages, are complete and have the tested versions."""

import ast
import re
import sys
from collections.abc import Iterator
from importlib.metadata import PackageNotFoundError, PackagePath, distribution, version
from itertools import accumulate
from pathlib import Path

import pillow_heif
import pytest
from packaging.version import Version

APP = Path(__file__).parents[3] / "app"
OLDEST_LIBHEIF = Version("1.23.7")
"""No advisory is known for this release. Each of 1.23.1 to 1.23.5 fixed some, including code execution by a photo."""


def locked_versions(folder: Path) -> dict[str, str]:
    return dict(re.findall(r"(?m)^([a-z0-9-]+)==(\S+)", (folder / "requirements.lock").read_text()))


def imported_modules() -> Iterator[str]:
    """Yields every third-party module that the app imports.

    The built-in model is excluded: it has its own image, whose build fails if a module is missing.
    """
    for source in set(APP.rglob("*.py")) - set(APP.glob("builtin_model/*.py")):
        for node in ast.walk(ast.parse(source.read_text())):
            if isinstance(node, ast.Import):
                found = [alias.name for alias in node.names]
            elif isinstance(node, ast.ImportFrom) and not node.level:
                found = [node.module or ""]
            else:
                continue
            yield from (name for name in found if name.partition(".")[0] not in {*sys.stdlib_module_names, "app"})


def installed_modules() -> Iterator[str]:
    """Yields every module, with its parent packages, of those of the image's distributions that are installed here."""
    for name in locked_versions(APP):
        try:
            files = distribution(name).files or []
        except PackageNotFoundError:
            continue
        for file in files:
            if file.suffix in (".py", ".so"):
                yield from accumulate(module_of(file).split("."), "{}.{}".format)


def module_of(file: PackagePath) -> str:
    return ".".join([*file.parent.parts, file.name.partition(".")[0]]).removesuffix(".__init__")


def test_image_has_every_module_that_the_app_imports() -> None:
    needed = set(imported_modules())
    assert needed >= {"celery", "fastapi", "opentelemetry.exporter.otlp.proto.http.trace_exporter"}
    assert needed <= set(installed_modules()), f"the image lacks these modules: {needed - set(installed_modules())}"


def test_app_image_has_the_versions_that_the_tests_run() -> None:
    assert not locked_versions(APP).items() - locked_versions(APP.parent).items()


@pytest.mark.parametrize("image", [APP, APP / "builtin_model"], ids=lambda folder: folder.name)
@pytest.mark.parametrize("package", ["pillow", "pillow-heif"])
def test_image_has_the_photo_decoders_that_the_tests_run(image: Path, package: str) -> None:
    assert locked_versions(image)[package] == version(package)


def test_libheif_has_the_known_security_fixes() -> None:
    """Audits of Python packages do not see the libraries inside a wheel."""
    assert Version(pillow_heif.libheif_version()) >= OLDEST_LIBHEIF
