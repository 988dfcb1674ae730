"""Runs a project's program with Pulumi's mocks, to learn what it declares.

The run needs no engine, cluster, account or passphrase. Placeholders stand for the secrets, images and manifests,
because commands supply those only when they know which ones the program needs.

Look-ups and missing settings also get placeholders, and the outputs of resources and other stacks are unknown. A
correct program can therefore fail, for example if it parses a secret. Setup then pins all of the library's manifests
and images.

Setup runs the program once. A program that chooses components by a setting that setup writes needs a second setup. For
Eco²'s own stack, setup and doctor read the settings instead, so a component that is added to it needs the ``pin``
command.
"""

import hashlib
import json
import os
import sys
from collections.abc import Mapping
from contextlib import suppress
from functools import cache
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

import yaml

from eco2._base.errors import CliError
from eco2._base.paths import Checkout, is_checkout
from eco2._base.processes import CommandError, run
from eco2._base.subprocesses import call_program, format_error_summary
from eco2._project import requirements
from eco2._project.declarations import DEFINITIONS, Declarations
from eco2._project.placeholders import fill_placeholders
from eco2._project.stack_file import (
    TOPOLOGY,
    qualify_keys,
    qualify_setting_key,
    read_declared_settings,
    read_stack_file,
)
from infra.library.kubernetes.default_manifests import DEFAULT_MANIFESTS, NEWEST_TOPOLOGY_OPERATOR

_UNCHANGED_PROGRAM = "04e045fc036016383f099a9a038a8358134929de360ebd1850d1a58b89aeee85"
"""The SHA-256 of the unchanged stacks/__main__.py, which .ci/run checks."""
_SECONDS = 120
_LAUNCHER = Path(__file__).parents[1] / "_cli" / "preview" / "injected" / "run_with_mocks.py"


def find_declarations(
    folder: Path, stack: str, stack_config: Mapping[str, Any], overrides: Mapping[str, str]
) -> Declarations:
    """Like ``run_program``, but does not run Eco²'s unchanged program, whose settings already tell everything."""
    if hashlib.sha256(_read_as_in_checkout(folder)).hexdigest() == _UNCHANGED_PROGRAM:
        return Declarations(is_eco2=True)
    return run_program(folder, stack, stack_config, overrides)


def has_shipped_program(folder: Path) -> bool:
    """Returns whether the project's program is that of this checkout or package, which its owner may have edited."""
    code = _read_as_in_checkout(folder)
    return bool(code) and code == _read_as_in_checkout(Checkout.locate_current().root)


def _read_as_in_checkout(folder: Path) -> bytes:
    """Returns the entry point without the prefix that `eco2 init` adds to its imports."""
    return _read_entry_point(folder).replace(b"from eco2.", b"from ")


def run_program(
    folder: Path, stack: str, stack_config: Mapping[str, Any], overrides: Mapping[str, str]
) -> Declarations:
    """Returns what the program declares with the values of a stack's file, or its error.

    A key of ``overrides`` without a namespace belongs to Eco².
    """
    project = read_stack_file(folder / "Pulumi.yaml")
    config = read_declared_settings(project) | qualify_keys(stack_config, project["name"])
    values, secrets = fill_placeholders(config | {qualify_setting_key(key): value for key, value in overrides.items()})
    request = {
        "project": project["name"],
        "organization": stack.partition("/")[0] if "/" in stack else "organization",
        "stack": stack.rpartition("/")[2],
        "main": str(_find_main(folder)),
        "config": values,
        "secrets": secrets,
        "manifests": {key: _make_manifest(key) for key in DEFINITIONS},
    }
    answer = _run_once(folder.resolve(), json.dumps(request, sort_keys=True), _read_entry_point(folder))
    if not answer["error"]:
        return Declarations(tuple(answer["resources"]), answer["is_eco2"])
    if answer.get("is_invalid"):
        return Declarations(error=answer["error"], is_invalid=True)
    error = f"The program fails when it runs offline, with placeholders: {answer['error']}"
    if requirements.find_outdated_environment(folder):
        error += "\nThe project's requirements are not installed. Run `pulumi install`."
    return Declarations(tuple(answer.get("resources", ())), answer.get("is_eco2", False), error)


@cache
def _run_once(folder: Path, request: str, code: bytes) -> dict[str, Any]:
    """Returns the launcher's answer. ``code`` only makes the cache notice an edited program."""
    # The program of a checkout must import that checkout's components.
    paths = filter(None, (str(folder) if is_checkout(folder) else "", os.environ.get("PYTHONPATH")))
    variables = {"KUBECONFIG": os.devnull, "PYTHONPATH": os.pathsep.join(paths)}
    with TemporaryDirectory(prefix="eco2-") as temporary:
        answer = Path(temporary, "answer.json")
        command = [_find_python(folder), _LAUNCHER, answer]
        try:
            run(command, stdin=request, cwd=folder, environment=variables, timeout_seconds=_SECONDS)
        except CommandError as error:
            if error.code is None:
                return {"error": f"It has not finished within {_SECONDS} s."}
            return {"error": format_error_summary(error.errors) or f"Its exit code is {error.code}."}
        except OSError as error:
            return {"error": f"{command[0]} cannot be run: {error.strerror}."}
        return dict(json.loads(answer.read_bytes())) if answer.exists() else {"error": "It has ended its process."}


def _find_main(folder: Path) -> Path:
    return folder.resolve() / str(read_stack_file(folder / "Pulumi.yaml").get("main", "."))


def _read_entry_point(folder: Path) -> bytes:
    main = _find_main(folder)
    file = main if main.is_file() else main / "__main__.py"
    return file.read_bytes().replace(b"\r\n", b"\n") if file.is_file() else b""


def _find_python(folder: Path) -> Path:
    """Returns the Python of the project's environment, or the command's own until that is installed."""
    virtualenv = None if requirements.find_outdated_environment(folder) else _find_virtualenv(folder)
    if virtualenv and any((site / "pulumi").is_dir() for site in requirements.list_site_folders(virtualenv)):
        return virtualenv / ("Scripts/python.exe" if sys.platform == "win32" else "bin/python")
    return Path(sys.executable)


def _find_virtualenv(folder: Path) -> Path | None:
    """Without a declared toolchain, Pulumi infers it from the lock files in and above the program's folder."""
    options = requirements.read_runtime_options(folder)
    if options.get("virtualenv"):
        return folder / str(options["virtualenv"])
    program = requirements.get_requirements_path(folder).parent
    for parent in (program, *program.parents):
        if (parent / "uv.lock").is_file() and options.get("toolchain", "uv") == "uv":
            return parent / ".venv"
        if (parent / "poetry.lock").is_file() and options.get("toolchain", "poetry") == "poetry":
            with suppress(CliError):
                return Path(call_program("poetry", "env", "info", "--path", folder=program).strip())
    return Path(active) if (active := os.environ.get("VIRTUAL_ENV")) else None


def _make_manifest(key: str) -> str:
    """Returns a manifest with only the fields that the components read.

    A program may need the newest topology operator, which setup chooses only after this run.
    """
    version = NEWEST_TOPOLOGY_OPERATOR if key == TOPOLOGY else DEFAULT_MANIFESTS[key].version
    container = {
        "image": f"operator:{version}",
        "args": [],
        "resources": {"requests": {}, "limits": {}},
        **{f"{kind}Probe": {} for kind in ("startup", "readiness", "liveness")},
    }
    objects: tuple[tuple[str, str, object], ...] = (
        ("apiextensions.k8s.io/v1", "CustomResourceDefinition", {"versions": []}),
        ("apps/v1", "Deployment", {"template": {"spec": {"containers": [container]}}}),
        ("v1", "Service", {"ports": []}),
    )
    return yaml.safe_dump_all(
        {"apiVersion": api_version, "kind": kind, "metadata": {"name": DEFINITIONS[key]}, "spec": spec}
        for api_version, kind, spec in objects
    )
