"""Selects a project's Python environment and installs its packages, as Pulumi's official language host does.

The logic follows ``sdk/python/toolchain`` in Pulumi 3.250. Unlike the official host, this one does not convert a
``requirements.txt`` for uv or Poetry.
"""

import json
import os
import shutil
import subprocess
from abc import ABC, abstractmethod
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from importlib import metadata
from pathlib import Path
from typing import Any

from eco2._base.errors import CliError
from eco2._base.processes import run


@dataclass(frozen=True)
class Toolchain(ABC):
    """Every method raises ``CliError`` if the project's environment cannot be used."""

    folder: Path
    """The program's folder, which is not the project's if ``Pulumi.yaml`` has a ``main``."""
    virtualenv: Path | None

    @abstractmethod
    def install_requirements(self) -> Iterator[str]:
        """Install the project's requirements, and yield the output of each step."""

    @abstractmethod
    def ensure_environment(self) -> None:
        """Prepare the environment before a preview or an update."""

    def list_packages(self) -> list[metadata.Distribution]:
        """Return the packages that the program can import."""
        return list(metadata.distributions(path=self.evaluate_expression("[*filter(None, sys.path)]")))

    def evaluate_expression(self, expression: str) -> Any:
        """Return the value of an expression in the environment's Python, where ``sys`` is imported."""
        return json.loads(run([self._find_python(), "-c", f"import json, sys; print(json.dumps(({expression})))"]))

    def start(
        self,
        *arguments: str,
        variables: Mapping[str, str] = os.environ,
        stdin: int = subprocess.DEVNULL,
        stdout: int | None = None,
    ) -> subprocess.Popen[bytes]:
        """Start the environment's Python, with the environment activated."""
        if virtualenv := self._find_virtualenv():
            path = f"{virtualenv / 'bin'}:{variables.get('PATH', '')}"
            variables = {**variables, "PATH": path, "VIRTUAL_ENV": str(virtualenv)}
            variables.pop("PYTHONHOME", None)
        command = [self._find_python(), "-u", *arguments]
        return subprocess.Popen(command, cwd=self.folder, env=variables, stdin=stdin, stdout=stdout)

    def _find_virtualenv(self) -> Path | None:
        return self.virtualenv

    def _find_python(self) -> str:
        if not (virtualenv := self._find_virtualenv()):
            return _python_on_path()
        if not (python := virtualenv / "bin" / "python").is_file():
            raise CliError(f"{virtualenv} is not a virtual environment. Run `pulumi install` to create it")
        return str(python)


class Pip(Toolchain):
    def install_requirements(self) -> Iterator[str]:
        if self.virtualenv:
            yield f"Creating the virtual environment {self.virtualenv} ...\n"
            run([_python_on_path(), "-m", "venv", self.virtualenv], keeps_terminal=True)
        yield self._run_pip_install("--upgrade", "pip", "setuptools", "wheel")
        if (self.folder / "requirements.txt").exists():
            yield f"Installing {self.folder / 'requirements.txt'} ...\n"
            yield self._run_pip_install("--requirement", "requirements.txt")

    def ensure_environment(self) -> None:
        """Install only into a missing or empty folder. An outdated environment stays as it is."""
        if self.virtualenv and not any(self.virtualenv.glob("*")):
            list(self.install_requirements())

    def list_packages(self) -> list[metadata.Distribution]:
        """Read the metadata directly, for speed. Still require pip, because the official host runs ``pip list``."""
        packages = super().list_packages()
        if not any(package.name == "pip" for package in packages):
            raise CliError(
                f"{self._find_python()} has no pip, which the toolchain pip needs to list packages. Install pip"
            )
        return packages

    def _run_pip_install(self, *arguments: str) -> str:
        return run([self._find_python(), "-m", "pip", "install", *arguments], cwd=self.folder, keeps_terminal=True)


class Uv(Toolchain):
    def install_requirements(self) -> Iterator[str]:
        yield self._run_uv_sync()

    def ensure_environment(self) -> None:
        self._run_uv_sync("--inexact")

    def _run_uv_sync(self, *options: str) -> str:
        environment = {"UV_PROJECT_ENVIRONMENT": str(self.virtualenv)}
        return run(
            [_find_program("uv"), "sync", *options], cwd=self.folder, environment=environment, keeps_terminal=True
        )


class Poetry(Toolchain):
    def install_requirements(self) -> Iterator[str]:
        yield run([_find_program("poetry"), "install", "--no-ansi"], cwd=self.folder, keeps_terminal=True)

    def ensure_environment(self) -> None:
        try:
            self._find_python()
        except CliError:
            list(self.install_requirements())

    def _find_virtualenv(self) -> Path:
        return Path(run([_find_program("poetry"), "env", "info", "--path"], cwd=self.folder).strip())


def resolve_toolchain(root: Path, folder: Path, options: Mapping[str, Any], *, is_plugin: bool = False) -> Toolchain:
    """Return the toolchain for a project in ``root``, whose program is in ``folder``. Raises ``CliError``."""
    declared = options.get("virtualenv", "")
    if not isinstance(declared, str):
        raise CliError(f"the runtime option virtualenv is {declared!r}. It must be the path of a folder")
    if is_plugin and options.get("toolchain") == "pip":
        declared = declared or "venv"
    virtualenv = Path(os.path.normpath(root / declared)) if declared else None
    match options.get("toolchain") or _infer_toolchain(folder):
        case "pip":
            return Pip(folder, virtualenv)
        case "uv":
            project = _find_folder_with("uv.lock", folder) or _find_folder_with("pyproject.toml", folder) or folder
            return Uv(folder, virtualenv or project / ".venv")
        case "poetry":
            return Poetry(folder, None)
        case other:
            raise CliError(f"the runtime option toolchain is {other!r}. It must be pip, poetry or uv")


def _infer_toolchain(folder: Path) -> str:
    """Infer the toolchain from a lock file in this folder or any parent, even if it belongs to another project."""
    locked = (name for name in ("uv", "poetry") if _find_folder_with(f"{name}.lock", folder))
    return next(locked, "pip")


def _find_folder_with(file: str, start: Path) -> Path | None:
    return next((folder for folder in (start, *start.parents) if (folder / file).exists()), None)


def _python_on_path() -> str:
    return _find_program(os.environ.get("PULUMI_PYTHON_CMD") or ("python3" if shutil.which("python3") else "python"))


def _find_program(name: str) -> str:
    if not (path := shutil.which(name)):
        raise CliError(f"the project's toolchain needs {name}, which is not on PATH. Install it")
    return path
