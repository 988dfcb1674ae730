"""Creates and updates Pulumi projects that use the installed package."""

import os
import re
import shutil
import sys
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import yaml

from eco2._base.console import say
from eco2._base.errors import CliError
from eco2._base.paths import EXAMPLES, Checkout
from eco2._base.text import read_ignore_file, read_text
from eco2._project import imports, own_app, requirements, workflow
from eco2._project.build_context import find_ignore_file
from eco2._project.private_files import GIT_IGNORED, PRIVATE_FILES
from eco2._project.requirements import PACK
from eco2._project.requirements_file import RequirementsFile
from eco2._project.stack_file import read_stack_file
from eco2._project.wheel import Wheel

IMAGE = "image"
"""The project's setting that names the image of its Dockerfile."""

_DOCKERFILE = "Dockerfile"
_LIBRARY_POLICIES = {"dev.json": "library.json", "prod.json": "library-prod.json"}
_NOT_IN_IMAGE = (".github", ".lab", "Pulumi.yaml", "policies", "stacks")
"""A change to the deployment files must not build a new image."""


def init_project(checkout: Checkout, destination: Path, example: str, app: str = "") -> list[Path]:
    """Write a project that other people can restore with ``pulumi install``, and return its files."""
    wheel = Wheel.from_package(checkout)
    files = create_project(checkout, destination, example, app=app)
    workflows = workflow.write_workflows(checkout.root, destination, image_key(destination) or "eco2:appImage")
    return sorted({*files, *_pin_wheel(destination, wheel, aws=example == "stack"), *workflows})


def update_project(checkout: Checkout, folder: Path) -> list[Path]:
    """Make an existing project require this version of Eco², and return the written files. Raises ``CliError``."""
    if not (folder / "Pulumi.yaml").is_file():
        raise CliError(f"{folder} has no Pulumi.yaml. Pass the project's folder, or omit --update to create a project")
    if folder.resolve() == checkout.root:
        raise CliError(f"{folder} is a checkout of Eco², which deploys its own code. Update it with Git")
    # Refuse an unreadable file before the first write.
    for name in ("Pulumi.yaml", PACK):
        read_text(folder / name)
    RequirementsFile(requirements.get_requirements_path(folder))
    _check_ignore_files(folder, has_image=(folder / _DOCKERFILE).is_file())
    files = _pin_wheel(folder, Wheel.from_package(checkout))
    _add_lines(folder / ".gitignore", *GIT_IGNORED)
    return files


def create_project(checkout: Checkout, destination: Path, example: str, name: str = "", app: str = "") -> list[Path]:
    """Write a project, named after its folder unless ``name`` is given, and return its files.

    The project has no environment of its own yet, so Pulumi runs it with the Python on PATH. If one of the files
    exists, this writes nothing and raises ``CliError``. With ``app``, the project deploys the Celery app that is
    already in the folder, instead of the example's.
    """
    copies = _files_to_copy(checkout.root, example)
    project = _build_project_file(read_stack_file(checkout.root / "Pulumi.yaml"), name or destination.resolve().name)
    if has_image := Path(_DOCKERFILE) in copies:
        project["config"][IMAGE] = {"type": "string", "description": "The image that is built from the Dockerfile"}
    texts = {
        Path("Pulumi.yaml"): _to_yaml(project),
        Path(PACK): _to_yaml({**read_stack_file(checkout.root / PACK), "runtime": "python"}),
    }
    for file in [file for file in copies if file.name == "__main__.py"]:
        texts[file] = imports.add_prefix(copies.pop(file).read_bytes(), checkout.root).decode()
    if app:
        copies = {file: source for file, source in copies.items() if file.match("Pulumi.*") or file.match("policies/*")}
        texts |= own_app.generate_files(destination, project["name"], app)
    if existing := sorted(str(file) for file in [*texts, *copies] if os.path.lexists(destination / file)):
        hint = "" if app or "Pulumi.yaml" in existing else f". {own_app.HINT}"
        raise CliError(
            f"{destination} already has {', '.join(existing)}, so nothing was written. Choose another folder{hint}"
        )
    # Refuse an unreadable ignore file now, because a second attempt would fail on the files of the first.
    _check_ignore_files(destination, has_image=has_image)
    for file in [*texts, *copies]:
        (destination / file).parent.mkdir(parents=True, exist_ok=True)
    for file, original in copies.items():
        shutil.copyfile(original, destination / file)
    for file, text in texts.items():
        (destination / file).write_text(text, "utf-8")
    _add_lines(destination / ".gitignore", *GIT_IGNORED)
    if has_image:
        _add_lines(find_ignore_file(destination), *_NOT_IN_IMAGE, *PRIVATE_FILES)
    return sorted([*texts, *copies])


def prepare_project(checkout: Checkout) -> None:
    """Make the folder's project ready to run. Raises ``CliError``.

    A folder without a project deploys the stack of this version, in the command's own environment.
    """
    if checkout.project.parent == checkout.scratch:
        shutil.rmtree(checkout.project, ignore_errors=True)
        create_project(checkout, checkout.project, "stack", name="eco2")
        requirements.declare_toolchain(checkout.project, Path(sys.prefix) if sys.prefix != sys.base_prefix else None)
    if warning := requirements.version_mismatch_warning(checkout, checkout.project):
        say(f"warning: {warning}")
    requirements.install_requirements(checkout.project)


def image_key(folder: Path) -> str:
    """Return the full key of the setting ``image``, or "" unless the project declares it and has a Dockerfile."""
    file = folder / "Pulumi.yaml"
    project = read_stack_file(file) if file.is_file() and (folder / _DOCKERFILE).is_file() else {}
    key = f"{project.get('name')}:{IMAGE}"
    return key if {IMAGE, key} & set(project.get("config") or {}) else ""


def _pin_wheel(folder: Path, wheel: Wheel, *, aws: bool = False) -> list[Path]:
    """Pin the wheel and have Git track it even if a parent folder ignores wheels. Git and Docker ignore the venv."""
    files = requirements.pin_requirements(folder, wheel, aws=aws)
    _add_lines(folder / ".gitignore", ".venv/", "!eco2_async-*.whl")
    if (folder / _DOCKERFILE).is_file():
        _add_lines(find_ignore_file(folder), "*/.venv")
    return [file.relative_to(folder) for file in files]


def _check_ignore_files(folder: Path, *, has_image: bool) -> None:
    read_ignore_file(folder / ".gitignore")
    if has_image:
        read_ignore_file(find_ignore_file(folder))


def _add_lines(file: Path, *lines: str) -> None:
    """Append the lines that the file lacks. It may be missing, or end in the middle of a line."""
    text = read_ignore_file(file)
    if missing := [line for line in lines if line not in text.splitlines()]:
        with file.open("a", encoding="utf-8", newline="\n") as output:
            if text and not text.endswith("\n"):
                output.write("\n")
            output.writelines(f"{line}\n" for line in missing)


def _files_to_copy(root: Path, example: str) -> dict[Path, Path]:
    """Return the files to copy into a project, keyed by their paths in the project.

    A checkout's own stack files and policy files belong to its owner, so they are never among them.
    """
    folder = root / EXAMPLES[example]
    files = [file for file in folder.rglob("*") if file.is_file() and "__pycache__" not in file.parts]
    if example == "stack":
        shared = {file.relative_to(root): file for file in root.glob("stacks/*.py") if file.stem != "__init__"}
    else:
        shared = {Path("policies", name): root / "policies" / source for name, source in _LIBRARY_POLICIES.items()}
    pack = Path("policies", "__main__.py")
    return {pack: root / pack} | shared | {file.relative_to(folder): file for file in files}


def _build_project_file(product: Mapping[str, Any], name: str) -> dict[str, Any]:
    """Return Pulumi.yaml with the name and the provider's settings. The components supply all other defaults."""
    return {
        "name": re.sub(r"[^A-Za-z0-9_.-]+", "-", name).strip("-") or product["name"],
        "runtime": "python",
        "main": "stacks",
        "config": {key: value for key, value in product["config"].items() if ":" in key},
    }


def _to_yaml(content: Mapping[str, Any]) -> str:
    return yaml.safe_dump(content, sort_keys=False, allow_unicode=True)
