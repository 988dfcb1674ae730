"""Checks of the arguments of a Celery app. Each raises ``SettingsError`` with one sentence."""

import re
from collections.abc import Collection, Iterable, Mapping, Sequence
from itertools import permutations
from pathlib import PurePosixPath

import pulumi
from pulumi_kubernetes.core import v1 as core

from ..engine.checks import check_strings
from ..engine.errors import SettingsError
from ..engine.inputs import when_known
from ..kubernetes.resources import amount

LAUNCHER_FOLDER = "/etc/eco2-celery"
SCHEDULE_FOLDER = "/var/lib/celery-beat"
SCHEDULE_VOLUME = "beat-schedule"
SHARED_VOLUME = "eco2-shared"
WRITABLE_VOLUME = "eco2-writable"
RESULT_BACKEND = "CELERY_RESULT_BACKEND"
NGINX_PORT = 18080

_QUEUE = re.compile(r"[A-Za-z0-9_][A-Za-z0-9_:-]*(\.[A-Za-z0-9_:-]+)*")
_STATIC_PATH = re.compile(r"(?=/)(/(?!\.\.?(/|$))[\w.~@+ -]+)*/?")
_QUEUE_LENGTH = 128
"""A delay adds 56 characters to the routing key, and AMQP allows 255."""
_TAKEN = re.compile(r"(amq\.|dlq\.|celery_delayed_|celeryev).*|.*\.pidbox|unrouted|dlx|celery\.tasks")
_OWN_VARIABLES = re.compile(r"CELERY_(APP|BROKER_(READ_|WRITE_)?URL|RESULT_BACKEND)|ECO2_(CELERY_SETTINGS|BROKER_URL)")
_OWN_OPTIONS = {
    "queues": ("-Q", "--queues", "-X", "--exclude-queues"),
    "concurrency": ("-c", "--concurrency", "--autoscale"),
    "pool": ("-P", "--pool"),
    "prefetch": ("--prefetch-multiplier",),
    "longest_task": ("--time-limit",),
    "beat": ("-B", "--beat"),
    "app": ("-A", "--app"),
}
"""The Celery options that each argument replaces."""


@when_known
def check_cpu(name: str, value: object) -> None:
    if not 0.001 <= _parse_quantity(value) <= 1024:
        raise SettingsError(f'{name} must be a number of cores as a string, such as "250m" or "2" (got {value!r}).')


@when_known
def check_size(name: str, value: object) -> None:
    if _parse_quantity(value) < 2**24:
        raise SettingsError(f'{name} must be a size of at least "16Mi", such as "512Mi" or "2Gi" (got {value!r}).')


def _parse_quantity(value: object) -> float:
    try:
        return amount(value) if isinstance(value, str) else 0
    except ValueError:
        return 0


def check_queue_names(name: str, names: Sequence[str]) -> None:
    check_strings(name, names)
    if not names or len(set(names)) != len(names):
        raise SettingsError(f"{name} must name at least one queue, and each only once (got {list(names)}).")
    for queue in names:
        if not _QUEUE.fullmatch(queue) or len(queue) > _QUEUE_LENGTH:
            raise SettingsError(
                f"The queue {queue!r} must be named by up to {_QUEUE_LENGTH} letters, digits and _ : - with single "
                "dots between them."
            )
        if _TAKEN.fullmatch(queue) or re.match(r"[01](\.|$)", queue):
            raise SettingsError(f"The queue {queue!r} needs another name: Celery or RabbitMQ reserves this one.")


def check_distinct_suffixes(names: Collection[str]) -> None:
    """Rejects a queue name that ends in another one. Celery binds a queue to every key that ends in its name."""
    for short, long in permutations(sorted(names), 2):
        if long.endswith(f".{short}"):
            raise SettingsError(
                f"Rename the queue {long!r} or {short!r}: Celery would send the first one's tasks to both."
            )


def check_distinct_object_names(names: Collection[str]) -> None:
    """Rejects names of worker sets or publishers whose Kubernetes objects would collide."""
    for short, long in permutations(sorted(names), 2):
        if re.fullmatch(rf"{short}(-scaler)?(-password|-user|-user-credentials)?", long):
            raise SettingsError(f"Rename {long!r}: an object of {short!r} has the same name.")


def check_environment(name: str, variables: object, allowed: Collection[str] = ()) -> None:
    """Validates environment variables. ``allowed`` lists the reserved variables that this app may set."""
    if isinstance(variables, pulumi.Output):
        return
    if not isinstance(variables, Mapping):
        raise SettingsError(f'{name} must be a dict, such as {{"LANG": "C.UTF-8"}}.')
    for key, value in variables.items():
        if not isinstance(key, str) or not re.fullmatch(r"[A-Za-z_][A-Za-z0-9_.-]*", key):
            raise SettingsError(f"{name} has the key {key!r}, which is not a valid environment variable name.")
        if _OWN_VARIABLES.fullmatch(key) and key not in allowed:
            raise SettingsError(
                f"{name} cannot set {key}: CeleryApp sets it from the arguments app, broker and results."
            )
        if value is None or isinstance(value, int | float | bytes | list | dict):
            raise SettingsError(f"{name} needs a string for {key}, not a value of the type {type(value).__name__}.")


def check_options(name: str, arguments: Sequence[pulumi.Input[str]]) -> None:
    check_strings(name, arguments)
    for word in (word for word in arguments if isinstance(word, str)):
        option = word.partition("=")[0] if word.startswith("--") else word[:2]
        for argument, reserved in _OWN_OPTIONS.items():
            if option in reserved:
                raise SettingsError(f"{name} cannot have {option}: use the argument {argument}.")


@when_known
def check_command(name: str, argv: object) -> None:
    """Validates a command. The error omits the words, which may contain a password."""
    if isinstance(argv, str) or not isinstance(argv, Sequence) or not all(isinstance(word, str) for word in argv):
        raise SettingsError(f'{name} must be a list of words, such as ["python", "manage.py", "migrate"].')
    if argv and not re.fullmatch(r"\S+", argv[0]):
        raise SettingsError(f'{name} must have each word as a string of its own, or be ["sh", "-c", "..."].')


def check_mount_paths(name: str, paths: Sequence[str], taken: Iterable[str] = ()) -> None:
    """Validates mount paths. ``taken`` lists the paths that other volumes use."""
    check_strings(name, paths)
    seen = set(map(PurePosixPath, ("/", "/tmp", LAUNCHER_FOLDER, SCHEDULE_FOLDER, *taken)))
    for folder in paths:
        path = PurePosixPath(folder)
        if not path.is_absolute() or ".." in path.parts or path in seen:
            raise SettingsError(f"Each of {name} must be an absolute folder that is not in use (got {folder!r}).")
        seen.add(path)


def check_static(folders: object) -> None:
    """Validates ``Web.static``. Its paths become part of nginx's configuration."""
    if not isinstance(folders, Mapping):
        raise SettingsError('Web\'s static must be a dict from URL paths to folders, like {"/static/": "/app/static"}.')
    for path in (*folders, *folders.values()):
        if not isinstance(path, str) or not _STATIC_PATH.fullmatch(path):
            raise SettingsError(
                f"Each URL path and folder in Web's static must start with /, and contain only letters, digits, spaces "
                f"and _ . ~ @ + - (got {path!r})."
            )
    for folder in folders.values():
        check_mount_paths("Web's static folders", [folder])


def check_volumes(by_folder: object) -> None:
    if not isinstance(by_folder, Mapping) or not all(
        isinstance(volume, core.VolumeArgs) for volume in by_folder.values()
    ):
        raise SettingsError(
            'Pod\'s volumes must be a dict from folders to VolumeArgs, such as {"/data": VolumeArgs(...)}.'
        )
    for volume in by_folder.values():
        if volume.name in ("tmp", SCHEDULE_VOLUME, SHARED_VOLUME, WRITABLE_VOLUME):
            raise SettingsError(f"The pods have a volume called {volume.name!r} already: give yours another name.")
    check_mount_paths("Pod's volumes", [str(folder) for folder in by_folder])
