"""Pulumi projects outside of this repository, whose programs and policy packs use the installed components."""

import re
import shutil
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import yaml

from lab.errors import LabError
from lab.layout import EXAMPLES, Checkout

from .stack_file import read

IMAGE = "image"
"""The project's setting that names the image of its Dockerfile."""

_DOCKERFILE = "Dockerfile"
_IGNORED = ".env\n.lab/\n"
"""Passwords, and what the lab writes."""
_PACK = "policies/PulumiPolicy.yaml"


def create(checkout: Checkout, into: Path, example: str, name: str = "") -> list[Path]:
    """Write a project, called like its folder unless ``name`` is given, and return its files.

    Raises ``LabError``, and writes nothing, where one of them exists.
    """
    copies = _copies(checkout.root, checkout.root / EXAMPLES[example])
    project = _project(_read(checkout.root / "Pulumi.yaml"), name or into.resolve().name)
    if Path(_DOCKERFILE) in copies:
        project["config"][IMAGE] = {"type": "string", "description": "The image that is built from the Dockerfile"}
    texts = {
        Path("Pulumi.yaml"): _yaml(project),
        Path(_PACK): _yaml({**_read(checkout.root / _PACK), "runtime": "python"}),
    }
    # A checkout's own program and policy pack import its folders, which an installed package has below `eco2`.
    for file in [file for file in copies if file.name == "__main__.py"]:
        texts[file] = re.sub(r"(?m)^from (?=(infra|policies)\b)", "from eco2.", copies.pop(file).read_text("utf-8"))
    if there := sorted(str(file) for file in [*texts, *copies] if (into / file).exists()):
        raise LabError(f"{into} has {', '.join(there)} already: nothing was written. Choose another folder")
    for file in [*texts, *copies]:
        (into / file).parent.mkdir(parents=True, exist_ok=True)
    for file, original in copies.items():
        shutil.copyfile(original, into / file)
    for file, text in texts.items():
        (into / file).write_text(text, "utf-8")
    # A repository that has just been made has one already, which may end in the middle of a line.
    with (into / ".gitignore").open("a") as ignored:
        ignored.write("\n" * bool(ignored.tell()) + _IGNORED)
    return sorted([*texts, *copies])


def ensure(checkout: Checkout) -> None:
    """A folder without a project deploys the stack as it comes with this version."""
    if checkout.project.parent == checkout.scratch:
        shutil.rmtree(checkout.project, ignore_errors=True)
        create(checkout, checkout.project, "stack", name="eco2")


def image_key(folder: Path) -> str:
    """The full key of the setting ``image``, if the folder has a Dockerfile and its project declares that; or ""."""
    file = folder / "Pulumi.yaml"
    project = read(file) if file.is_file() and (folder / _DOCKERFILE).is_file() else {}
    key = f"{project.get('name')}:{IMAGE}"
    return key if {IMAGE, key} & set(project.get("config") or {}) else ""


def _copies(root: Path, example: Path) -> dict[Path, Path]:
    """The files that a project gets as they are, by their paths in it."""
    if example == root:
        files = [*root.glob("Pulumi.*.yaml"), *(file for file in root.glob("stacks/*.py") if file.stem != "__init__")]
    else:
        files = [file for file in example.rglob("*") if file.is_file() and "__pycache__" not in file.parts]
    stacks = [file.name.split(".")[1] for file in example.glob("Pulumi.*.yaml")]
    pack = {
        Path("policies", name): root / "policies" / name for name in ("__main__.py", *map("{}.json".format, stacks))
    }
    if (example / _DOCKERFILE).is_file():
        pack[Path("policies", "dev.json")] = root / "policies" / "library.json"
    return pack | {file.relative_to(example): file for file in files}


def _project(product: Mapping[str, Any], name: str) -> dict[str, Any]:
    """Its name and the provider's settings. The defaults of all others come with the components."""
    return {
        "name": re.sub(r"[^A-Za-z0-9_.-]+", "-", name).strip("-") or product["name"],
        # The one that is found on PATH: that of the environment which has the components.
        "runtime": "python",
        "main": "stacks",
        "config": {key: value for key, value in product["config"].items() if ":" in key},
    }


def _read(file: Path) -> dict[str, Any]:
    content: dict[str, Any] = yaml.load(file.read_bytes(), yaml.CSafeLoader)
    return content


def _yaml(content: Mapping[str, Any]) -> str:
    return yaml.safe_dump(content, sort_keys=False, allow_unicode=True)
