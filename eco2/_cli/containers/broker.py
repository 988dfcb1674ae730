"""Matches the broker's image with the RabbitMQ release series of its data. See docs/how-to/upgrade.md."""

import os
import re

from eco2._base.console import say
from eco2._base.errors import CliError
from eco2._cli.containers import env_file, project, variables
from eco2._cli.containers.compose import Compose
from eco2._routing.versions import Version, parse_rabbitmq_version, rabbitmq_image_version
from infra.library.rabbitmq.versions import choose_image, find_upgrade_problem

_IMAGE = "RABBITMQ_IMAGE"
_CHOSEN_IMAGE = "ECO2_CHOSEN_RABBITMQ_IMAGE"
"""A copy of the value that this module wrote. Any other value of ``RABBITMQ_IMAGE`` is the user's."""

_NO_DATA = "no-data"
_INSPECT_SCRIPT = (
    f'echo "version=$RABBITMQ_VERSION"; [ -e /var/lib/rabbitmq/mnesia ] || echo {_NO_DATA}; '
    "cat /var/lib/rabbitmq/mnesia/*-feature_flags 2>/dev/null || true"
)
"""Prints the image's version and the feature flags enabled in the data. Each series has a flag named after it."""


def choose_official_image(compose: Compose) -> None:
    """Gives a new volume the newest image, and keeps the series of an existing one. Raises ``CliError``.

    The choice is stored in ``.env``, where ``docker compose`` also reads it.
    """
    file = compose.checkout.folder / variables.NAME
    stored = variables.read_variables(file)
    current = stored.get(_IMAGE, "")
    if os.environ.get(_IMAGE) or current not in ("", stored.get(_CHOSEN_IMAGE)):
        return
    if not (official := choose_image(_list_data_versions(compose, current))):
        raise CliError(
            f"Cannot tell which RabbitMQ series wrote the broker's volume. Set {_IMAGE} in {variables.NAME} to an "
            "image of that series; see docs/how-to/upgrade.md"
        )
    if (image := variables.add_registry(official)) != current:
        values = dict.fromkeys((_IMAGE, _CHOSEN_IMAGE), image)
        env_file.append_variables(file, values, without=values)


def _list_data_versions(compose: Compose, current: str) -> list[Version | None]:
    """Returns the version of the volume's data, if it has any. Without feature flags, that is the last choice's."""
    volume = f"{compose.compose_variables[project.NAME]}_rabbitmq"
    if volume not in compose.run_engine("volume", "ls", "--quiet").split():
        return []
    default = variables.read_default_images(compose.checkout.root / "compose.yaml")[_IMAGE]
    options = ("--rm", "--network=none", f"--volume={volume}:/var/lib/rabbitmq:ro", "--entrypoint=sh")
    seen = compose.run_engine("run", *options, current or default, "-c", _INSPECT_SCRIPT)
    if _NO_DATA in seen.split():
        return []
    return [parse_rabbitmq_version(_parse_data_series(seen)) or rabbitmq_image_version(current)]


def _parse_data_series(seen: str) -> str:
    """Returns the series in the output of ``_INSPECT_SCRIPT``, or an empty string."""
    flags = [(int(major), int(minor)) for major, minor in re.findall(r"rabbitmq_(\d+)\.(\d+)\.0", seen)]
    return "{}.{}".format(*max(flags)) if flags else ""


def check_data(compose: Compose) -> bool:
    """Returns whether the broker's data lacks feature flags of its image. It does not disturb a running broker.

    Raises ``CliError`` if the image must not be started on this data.
    """
    seen = compose.read("run", "--rm", "--no-deps", "-T", "--entrypoint=sh", "rabbitmq", "-c", _INSPECT_SCRIPT)
    image = "".join(re.findall(r"(?m)^version=(\S*)", seen))
    data = _parse_data_series(seen)
    if refusal := find_upgrade_problem(parse_rabbitmq_version(data), parse_rabbitmq_version(image)):
        raise CliError(f"{refusal} Nothing was changed; see docs/how-to/upgrade.md")
    return bool(data) and not (image.startswith(f"{data}.") and "khepri_db" in seen)


def enable_feature_flags(compose: Compose) -> None:
    """Enables all stable flags, which the next series requires. The broker must be ready. Raises ``CommandError``."""
    say("enabling RabbitMQ's feature flags ...")
    compose.read("exec", "-T", "rabbitmq", "rabbitmqctl", "enable_feature_flag", "all")
