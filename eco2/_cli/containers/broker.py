"""Upgrades the broker's data from one RabbitMQ release series to the next. See docs/how-to/upgrade.md."""

import re

from eco2._base.console import say
from eco2._base.errors import CliError
from eco2._cli.containers.compose import Compose
from eco2._routing.versions import parse_version
from infra.library.rabbitmq._versions import find_upgrade_problem

_INSPECT_SCRIPT = 'echo "version=$RABBITMQ_VERSION"; cat /var/lib/rabbitmq/mnesia/*-feature_flags 2>/dev/null || true'
"""Prints the image's version and the feature flags enabled in the data. Each series has a flag named after it."""


def check_data(compose: Compose) -> bool:
    """Returns whether the broker's data lacks feature flags of its image. It does not disturb a running broker.

    Raises ``CliError`` if the image must not be started on this data.
    """
    seen = compose.read("run", "--rm", "--no-deps", "-T", "--entrypoint=sh", "rabbitmq", "-c", _INSPECT_SCRIPT)
    image = "".join(re.findall(r"(?m)^version=(\S*)", seen))
    flags = [(int(major), int(minor)) for major, minor in re.findall(r"rabbitmq_(\d+)\.(\d+)\.0", seen)]
    data = "{}.{}".format(*max(flags)) if flags else ""
    if refusal := find_upgrade_problem(parse_version(data), parse_version(image)):
        raise CliError(f"{refusal} Nothing was changed; see docs/how-to/upgrade.md")
    return bool(data) and not (image.startswith(f"{data}.") and "khepri_db" in seen)


def enable_feature_flags(compose: Compose) -> None:
    """Enables all stable flags, which the next series requires. The broker must be ready. Raises ``CommandError``."""
    say("enabling RabbitMQ's feature flags ...")
    compose.read("exec", "-T", "rabbitmq", "rabbitmqctl", "enable_feature_flag", "all")
