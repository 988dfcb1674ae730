"""Keeps the series of rendered brokers. The program sees an empty state, so the last run's files stand for it."""

import json
from collections.abc import Mapping, Sequence
from dataclasses import asdict
from pathlib import Path

import yaml

from eco2._base.errors import CliError
from eco2._cli.render.directory import LISTING
from eco2._engine.settings import NO_DIGEST
from infra.library.rabbitmq.known_brokers import RENDERED_VARIABLE, KnownBroker
from infra.library.rabbitmq.versions import choose_image

_IMAGE = "rabbitmqImage"


def read_rendered_brokers(out: Path) -> list[KnownBroker] | None:
    """Returns None without an earlier run, because the stack may then have been rendered elsewhere."""
    if not (out / LISTING).is_file():
        return None
    try:
        objects = [yaml.safe_load(file.read_bytes()) for file in sorted(out.glob("wave-*/rabbitmqcluster.*.yaml"))]
    except yaml.YAMLError as error:
        raise CliError(f"{out}: {error}") from None
    return [KnownBroker.from_object(content) for content in objects if isinstance(content, Mapping)]


def to_variables(brokers: Sequence[KnownBroker] | None) -> dict[str, str]:
    return {RENDERED_VARIABLE: json.dumps(brokers, default=asdict)}


def keep_series(placeholders: Mapping[str, str], brokers: Sequence[KnownBroker] | None) -> dict[str, str]:
    """Returns the placeholders. That of a stack that requires digests names the series of the rendered brokers."""
    image = choose_image([broker.version for broker in brokers or ()])
    return {**placeholders, **({_IMAGE: image and image + NO_DIGEST} if _IMAGE in placeholders else {})}
