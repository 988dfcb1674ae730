"""Lists the project's Python lock files and their sources."""

import re
import tomllib
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

_OLDEST_PYTHON = "3.11"
_IMAGE_PYTHON = "3.13"

_MAIN = "requirements.lock"
_DEPLOYING = "infra/requirements.lock"
_APPLICATION = "app/requirements.lock"

_PLAIN = ("--no-annotate",)
_LIKE_MAIN = (f"--constraint={_MAIN}",)
_LIKE_APPLICATION = (f"--constraint={_APPLICATION}",)
_DJANGO_EXAMPLE = (
    "celery",
    "dj-database-url",
    "django<6",
    "django-celery-beat",
    "flower",
    "gunicorn",
    "psycopg[binary]",
)


@dataclass(frozen=True)
class Lock:
    """A lock file. Paths are relative to the checkout's root."""

    path: str
    source: str = "-"
    """The file that lists the requirements, or "-" for ``requirements``."""
    requirements: Sequence[str] = ()
    python: str = _OLDEST_PYTHON
    options: Sequence[str] = ()
    """Further options of `uv pip compile`."""

    @property
    def has_hashes(self) -> bool:
        """The examples' files have none, because users edit them."""
        return self.path.endswith(".lock")


def list_locks() -> list[Lock]:
    """Return all lock files. Each comes after those that constrain it."""
    extras = tomllib.loads(Path("pyproject.toml").read_text())["project"]["optional-dependencies"]
    return [
        # One file serves every Python. A package gets a second version only if no single one satisfies them all.
        Lock(_MAIN, "pyproject.toml", options=("--all-extras", "--universal", "--fork-strategy=fewest")),
        Lock(_DEPLOYING, "pyproject.toml", options=("--extra=aws", *_PLAIN, *_LIKE_MAIN)),
        # The images need none of the package's base dependencies.
        Lock(_APPLICATION, requirements=extras["app"], python=_IMAGE_PYTHON, options=_LIKE_MAIN),
        Lock("app/builtin_model/requirements.lock", requirements=extras["model"], python=_IMAGE_PYTHON),
        _folder_lock("compose/dev", "--no-deps", python=_IMAGE_PYTHON),
        _folder_lock("docs"),
        _folder_lock("eco2/_cli/containers"),
        _folder_lock("lab/builder/conda_client"),
        _folder_lock("lab/envoy", python=_IMAGE_PYTHON),
        _folder_lock("lab/extras", *_PLAIN, *_LIKE_MAIN),
        _folder_lock("tests/aws"),
        _folder_lock("tests/bench"),
        _folder_lock("tests/bench/model", "--no-emit-package=openvino-telemetry"),
        _folder_lock("tests/containers/support/ollama"),
        _folder_lock("tests/render"),
        *map(_celery_lock, ("5.4", "5.5", "5.6")),
        Lock("tests/data/celery/gevent.lock", requirements=["gevent"], options=_PLAIN),
        _example_lock("celery", ["celery[redis]"], *_LIKE_APPLICATION),
        _example_lock("django", _DJANGO_EXAMPLE, *_LIKE_APPLICATION),
        _example_lock("queues", ["pika"]),
    ]


def _folder_lock(folder: str, *options: str, python: str = _OLDEST_PYTHON) -> Lock:
    return Lock(f"{folder}/requirements.lock", f"{folder}/requirements.in", python=python, options=options)


def _celery_lock(series: str) -> Lock:
    requirements = [f"celery=={series}.*", f"kombu=={series}.*", "amqp<5.4"]
    return Lock(f"tests/data/celery/celery-{series}.lock", requirements=requirements, options=_PLAIN)


def _example_lock(name: str, requirements: Sequence[str], *options: str) -> Lock:
    path = f"examples/{name}/requirements.txt"
    return Lock(path, requirements=requirements, python=_IMAGE_PYTHON, options=(*_PLAIN, *options))


def read_pins(file: Path) -> set[tuple[str, str]]:
    """Return the names and versions in a lock file, or none if it does not exist yet."""
    return set(re.findall(r"(?m)^([\w.-]+)==(\S+)", file.read_text())) if file.exists() else set()


def write_stack_requirements() -> None:
    """Copy the pins for deployments into the file that `pulumi install` reads."""
    lines = [
        "# For `pulumi install`. Written by `make lock`, without hashes: pip refuses them beside an editable package.",
        "--editable ..",
        *(f"{name}=={version}" for name, version in sorted(read_pins(Path(_DEPLOYING)))),
    ]
    Path("stacks/requirements.txt").write_text("\n".join(lines) + "\n")
