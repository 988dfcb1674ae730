"""A project's Python environment: its declaration in ``Pulumi.yaml``, its requirements, and their installation.

Projects use the toolchain pip. It needs no other program, and it ignores the lock files of a surrounding repository.
"""

import json
import os
import re
import shutil
import sys
from collections.abc import Iterator
from importlib import metadata
from pathlib import Path
from typing import Any

from eco2._base.console import say
from eco2._base.errors import CliError
from eco2._base.paths import Checkout
from eco2._base.processes import CommandError, run
from eco2._base.text import read_text
from eco2._project.requirements_file import RequirementsFile, ranges_overlap
from eco2._project.stack_file import read_stack_file
from eco2._project.wheel import NAME, Wheel, is_installed

PACK = "policies/PulumiPolicy.yaml"

_FILE = "requirements.txt"
_AWS = "pulumi-aws"
_SDKS = ("pulumi", "pulumi-kubernetes")
_HEADER = """\
# The packages of the Pulumi program and its policies. `pulumi install` installs them.
# Commit the wheel: no package index has Eco². `eco2 init --update` replaces it with the command's version.
# Pulumi downloads a plugin for each SDK here. Only stacks on AWS need pulumi-aws.
"""
_WHEEL = re.compile(rf"(?m)^\./({NAME}-([\w.+]+)-py3-none-any\.whl)")
_UNDECLARED = re.compile(r"""(?m)^runtime: *["']?python["']?(?= *(#.*)?$)""")
_INSTALL_SECONDS = 1800


def declare_toolchain(folder: Path, virtualenv: Path | None) -> list[Path]:
    """Name the toolchain and the environment in each project file that has a bare ``runtime: python``.

    ``virtualenv`` is absolute, or relative to the folder. Without one, Pulumi uses the Python on PATH. Returns the
    changed files.
    """
    changed = []
    for file, to_root in ((folder / "Pulumi.yaml", "."), (folder / PACK, "..")):
        text = read_text(file).replace("\r\n", "\n")
        if match := _UNDECLARED.search(text):
            runtime = "runtime:\n  name: python\n  options:\n    toolchain: pip"
            if virtualenv:
                runtime += f"\n    virtualenv: {json.dumps((to_root / virtualenv).as_posix(), ensure_ascii=False)}"
            file.write_text(text[: match.start()] + runtime + text[match.end() :], "utf-8")
            changed.append(file)
    return changed


def pin_requirements(folder: Path, wheel: Wheel, *, aws: bool) -> list[Path]:
    """Make the project require this wheel, and return the written files. Raises ``CliError``.

    A new file pins the installed versions of Pulumi's SDKs. An existing file keeps all other requirements, and its
    changes are reported on stderr. ``aws`` applies only to a new file.
    """
    file = get_requirements_path(folder)
    # Not the project's root, where an application may have an environment of its own.
    declared = declare_toolchain(folder, Path(os.path.relpath(file.parent, folder), ".venv"))
    if not get_virtualenv_path(folder):
        raise CliError(
            f"{folder / 'Pulumi.yaml'} has a runtime of its own, which does not use {_FILE}. Update Eco² with your "
            "package manager, or set the runtime options `toolchain: pip` and `virtualenv`"
        )
    content = RequirementsFile(file)
    written = wheel.write(file.parent)
    if content.text:
        notes = [*_replace_wheel(content, written), *_find_conflicts(content, wheel)]
    else:
        sdks = (_pin_sdk(name, wheel) for name in ((*_SDKS, _AWS) if aws else _SDKS))
        content.text = _HEADER + "\n".join([f"./{written.name}", *sdks, ""])
        notes = []
    content.save()
    sys.stderr.writelines(f"{file}: {note}\n" for note in notes)
    return [*declared, file, written]


def _replace_wheel(content: RequirementsFile, wheel: Path) -> list[str]:
    """Replace the previous wheel, and return a sentence about the change, if there is one."""
    previous = _WHEEL.search(content.text)
    content.require_wheel(wheel)
    if previous and previous[1] == wheel.name:
        return []
    if previous:
        wheel.with_name(previous[1]).unlink(missing_ok=True)
    return [f"Eco² now comes from ./{wheel.name}."]


def _find_conflicts(content: RequirementsFile, wheel: Wheel) -> Iterator[str]:
    """Yield a sentence about each requirement that the user should change."""
    for needed in wheel.dependencies:
        for own in content.find(needed.name):
            if (not own.marker or own.marker.evaluate()) and not ranges_overlap(own.specifier, needed.specifier):
                yield f"Change {own.name}{own.specifier} before you install, because Eco² needs {needed}."


def _pin_sdk(name: str, wheel: Wheel) -> str:
    """Pin the installed version. The AWS SDK may be missing, and then gets the oldest one that Eco² supports."""
    installed = _installed_distributions(name)
    return f"{name}=={installed[0].version if installed else wheel.get_oldest_version(name)}"


def install_requirements(folder: Path) -> None:
    """Install the project's requirements, unless its environment has the project's wheel. Raises ``CliError``.

    Pulumi does this only for a missing environment, with the Python on PATH, which may be too old.
    """
    if not (virtualenv := find_outdated_environment(folder)):
        return
    file = get_requirements_path(folder)
    say(f"installing {file} into {virtualenv} ...")
    try:
        if not any((virtualenv / python).exists() for python in ("bin/python", "Scripts/python.exe")):
            run([sys.executable, "-m", "venv", "--without-pip", virtualenv])
        run_installer(virtualenv, file.parent, "--requirement", _FILE)
    except CommandError as error:
        raise CliError(f"{error}\n{file} could not be installed. Fix the cause and run the command again") from None


def run_installer(virtualenv: Path, folder: Path, *arguments: str | Path) -> None:
    """Installs packages into the environment. Raises ``CommandError``."""
    run([*installer_command(virtualenv), *arguments], cwd=folder, timeout_seconds=_INSTALL_SECONDS)


def find_outdated_environment(folder: Path) -> Path | None:
    """Return the project's environment if it is missing, or if it lacks the wheel that the project requires."""
    if not (version := _get_required_version(folder)) or not (virtualenv := get_virtualenv_path(folder)):
        return None
    return None if version in list_installed_versions(folder, NAME) else virtualenv


def list_installed_versions(folder: Path, name: str) -> list[str]:
    """Return a package's versions in the project's own environment, if it has one."""
    if not (folder / "Pulumi.yaml").is_file() or not (virtualenv := get_virtualenv_path(folder)):
        return []
    sites = list(map(str, list_site_folders(virtualenv)))
    return [distribution.version for distribution in metadata.distributions(name=name, path=sites)]


def list_site_folders(virtualenv: Path) -> list[Path]:
    return [*virtualenv.glob("lib/*/site-packages"), *virtualenv.glob("Lib/site-packages")]


def version_mismatch_warning(checkout: Checkout, folder: Path) -> str:
    """Return a warning if the project requires another version of Eco² than the installed command's, or ""."""
    required = _get_required_version(folder)
    if not required or not is_installed(checkout) or required == (own_version := Wheel.from_package(checkout).version):
        return ""
    return (
        f"The project requires Eco² {required}, but this command builds the images of {own_version}. "
        "Run `eco2 init --update` to update the project, or install the project's wheel as the command."
    )


def installer_command(python: Path) -> list[str | Path]:
    """Use the tool that has installed the command, because it is configured for the user's package index."""
    by_uv = any(
        (distribution.read_text("INSTALLER") or "").strip() == "uv" for distribution in _installed_distributions(NAME)
    )
    if by_uv and shutil.which("uv"):
        return ["uv", "pip", "install", f"--python={python}"]
    return [sys.executable, "-m", "pip", f"--python={python}", "install"]


def _installed_distributions(name: str) -> list[metadata.Distribution]:
    return list(metadata.distributions(name=name))


def _get_required_version(folder: Path) -> str:
    match = _WHEEL.search(_read_requirements(folder)) if (folder / "Pulumi.yaml").is_file() else None
    return match[2] if match else ""


def get_virtualenv_path(folder: Path) -> Path | None:
    """Return the environment that the project declares for the toolchain pip."""
    options = read_runtime_options(folder)
    uses_pip = options.get("toolchain", "pip") == "pip" and options.get("virtualenv")
    return folder.absolute() / str(options["virtualenv"]) if uses_pip else None


def get_toolchain(folder: Path) -> str:
    return str(read_runtime_options(folder).get("toolchain", "pip"))


def read_runtime_options(folder: Path) -> dict[str, Any]:
    runtime = read_stack_file(folder / "Pulumi.yaml").get("runtime")
    return (runtime.get("options") if isinstance(runtime, dict) else None) or {}


def get_requirements_path(folder: Path) -> Path:
    """Return the path of requirements.txt. Pulumi looks for it beside the program, not beside ``Pulumi.yaml``."""
    main: Path = folder / read_stack_file(folder / "Pulumi.yaml").get("main", ".")
    return (main.parent if main.is_file() else main) / _FILE


def _read_requirements(folder: Path) -> str:
    return RequirementsFile(get_requirements_path(folder)).text.replace("\r\n", "\n")
