"""Tests that app/requirements.lock, the image's only source of packages, covers everything that the app imports."""

import ast
import re
import sys
from collections.abc import Iterator
from importlib.metadata import PackageNotFoundError, PackagePath, distribution
from itertools import accumulate
from pathlib import Path

APP = Path(__file__).parents[3] / "app"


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
    for name in re.findall(r"^([a-z0-9-]+)==", (APP / "requirements.lock").read_text(), re.MULTILINE):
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
