"""``.env``, from which compose files take their variables: the passwords are made up once and kept there."""

import hashlib
import os
import re
import secrets
from collections.abc import Mapping
from pathlib import Path

from lab.errors import LabError
from lab.layout import Checkout

NAME = ".env"
BUILTIN = "builtin"
STAND_IN = "stand-in"
_PASSWORD = re.compile(r"\$\{(\w*PASSWORD\w*)")
_PORT = re.compile(r"\$\{(\w+_PORT):-(\d+)\}")
_LINE = re.compile(r"^[ \t]*(?:export[ \t]+)?(\w+)[ \t]*=[ \t]*(.*?)[ \t]*$", re.MULTILINE)


def read(file: Path) -> dict[str, str]:
    """The variables of a file that may not be there. Raises ``LabError``."""
    return {name: value.strip("'\"") for name, value in _LINE.findall(_text(file))}


def with_passwords(file: Path, compose_file: Path) -> dict[str, str]:
    """The file's variables, once it has a value for each password that ``compose_file`` asks for.

    What stands there already stays as it is. Raises ``LabError``.
    """
    there = read(file)
    missing = sorted(name for name in set(_PASSWORD.findall(compose_file.read_text())) if not there.get(name))
    if missing:
        lines = [f"{name}={secrets.token_hex(16)}" for name in missing]
        _write_secret(file, "\n".join([*_text(file).splitlines(), *lines, ""]))
    return read(file)


def ports(there: Mapping[str, str], compose_file: Path) -> dict[str, int]:
    """This machine's ports that ``compose_file`` opens, by the variables that set them: the environment's, those of
    ``there``, or its defaults. Raises ``LabError``."""
    found = {}
    for name, default in _PORT.findall(compose_file.read_text()):
        value = os.environ.get(name) or there.get(name) or default
        if not re.fullmatch(r"[0-9]{1,5}", value) or not 0 < int(value) < 2**16:
            raise LabError(f"{name} is a port, a number from 1 to 65535 (got {value!r})")
        found[name] = int(value)
    return found


def profiles(file: Path) -> tuple[str, ...]:
    """What EVENT_BUS asks for, in the environment or in ``file``. Raises ``LabError``."""
    bus = os.environ.get("EVENT_BUS") or read(file).get("EVENT_BUS") or "rabbitmq"
    if bus not in ("rabbitmq", "kafka"):
        raise LabError(f"EVENT_BUS is rabbitmq or kafka (got {bus!r})")
    return ("kafka",) if bus == "kafka" else ()


def model(file: Path) -> str:
    """What the service ``model`` is, by the environment or by ``file``. Raises ``LabError``."""
    given = {**read(file), **os.environ}
    if given.get("MODEL_BASE_URL"):
        # Nobody calls it then, and this one needs neither weights nor an image.
        return STAND_IN
    name = given.get("MODEL") or BUILTIN
    if name not in (BUILTIN, STAND_IN):
        raise LabError(f"MODEL is {BUILTIN} or {STAND_IN} (got {name!r}); MODEL_BASE_URL names any other model")
    return name


def folder_variables(checkout: Checkout) -> dict[str, str]:
    """What compose files need to know where they lie apart from the folder that the containers belong to.

    Engines look for ``.env`` beside the compose file. Each folder has containers and data of its own, because it has
    passwords of its own.
    """
    folder = checkout.called_in
    if folder is None:
        return {}
    words = ("eco2", *re.findall(r"[a-z0-9]+", folder.name.lower()), hashlib.sha256(bytes(folder)).hexdigest()[:6])
    own = {"COMPOSE_PROJECT_NAME": "-".join(words), **read(folder / NAME)}
    return {variable: value for variable, value in own.items() if variable not in os.environ}


def _text(file: Path) -> str:
    try:
        return file.read_text(encoding="utf-8-sig")
    except FileNotFoundError:
        return ""
    except UnicodeDecodeError as error:
        raise LabError(f"{file} is not UTF-8: save it in that encoding") from error


def _write_secret(file: Path, text: str) -> None:
    """Whole or not at all, and readable by its owner alone."""
    new = file.with_name(f"{file.name}.new")
    new.unlink(missing_ok=True)
    with open(os.open(new, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600), "w", encoding="utf-8") as output:
        output.write(text)
    new.replace(file)
