"""Settings of the event bus, Kafka and its clients."""

import re
from dataclasses import dataclass
from typing import Annotated

from eco2._routing.versions import parse_version

from ..library.engine.checks import at_least, one_of
from ..library.engine.errors import SettingsError
from ..library.kubernetes.resources import quantity
from ..library.settings.keys import Key
from .resources import Component
from .services import Replicated

RABBITMQ, KAFKA = "rabbitmq", "kafka"
"""The values of ``eventBus``."""

ADDRESS = re.compile(r"(?P<host>[\w.-]+):(?P<port>\d+)")


def addresses(name: str, text: str) -> list[tuple[str, int]]:
    """Returns the host and port of each server in a setting. Raises ``SettingsError`` for an invalid one."""
    matches = [ADDRESS.fullmatch(part.strip()) for part in text.split(",")] if text else []
    if None in matches:
        raise SettingsError(f"{name} must be servers such as kafka.kafka.svc:9092, separated by commas (got {text!r}).")
    return [(match["host"], int(match["port"])) for match in matches if match]


_VERSION = re.compile(r"[0-9]+\.[0-9]+\.[0-9]+")
_METADATA_VERSION = re.compile(r"[0-9]+\.[0-9]+(-IV[0-9]+)?")


def _check_version(name: str, version: str) -> None:
    if not _VERSION.fullmatch(version):
        raise SettingsError(f"{name} must be a full version such as 4.3.1 (got {version!r}).")


def _check_metadata_version(name: str, version: str) -> None:
    if version and not _METADATA_VERSION.fullmatch(version):
        raise SettingsError(f"{name} must be empty, or a format such as 4.2 or 4.2-IV1 (got {version!r}).")


@dataclass(frozen=True, kw_only=True)
class KafkaSettings(Component):
    """The Kafka brokers. Strimzi runs them unless ``bootstrap`` names an existing cluster."""

    component = "kafka"
    has_flat_keys = False
    bus: Annotated[str, Key("eventBus", one_of(RABBITMQ, KAFKA))]
    bootstrap: Annotated[str, Key("kafkaBootstrap", addresses)]
    secret: Annotated[str, Key("kafkaSecret")]
    replicas: Annotated[int, Key("kafkaReplicas", at_least(1))]
    storage: Annotated[str, Key("kafkaStorage", quantity)]
    version: Annotated[str, Key("kafkaVersion", _check_version)]
    metadata_version: Annotated[str, Key("kafkaMetadataVersion", _check_metadata_version)]

    def __post_init__(self) -> None:
        super().__post_init__()
        if self.secret and not self.bootstrap:
            raise SettingsError("kafkaSecret needs kafkaBootstrap. Set kafkaBootstrap, or unset kafkaSecret.")
        if parse_version(self.metadata_version) > parse_version(self.version):
            raise SettingsError(
                f"kafkaMetadataVersion {self.metadata_version} is newer than kafkaVersion {self.version}, whose "
                "brokers cannot read that format."
            )
        if self.is_own and self.replicas % 2 == 0:
            raise SettingsError(
                f"kafkaReplicas must be odd (got {self.replicas}): an even cluster can split into halves, and "
                f"without a majority neither half works. Use {self.replicas + 1}."
            )

    @property
    def is_used(self) -> bool:
        return self.bus == KAFKA

    @property
    def is_own(self) -> bool:
        """Whether the stack deploys Kafka."""
        return self.is_used and not self.bootstrap

    @property
    def copies(self) -> int:
        """The replication factor of each topic."""
        return min(self.replicas, 3)


@dataclass(frozen=True, kw_only=True)
class KafkaConnectSettings(Component):
    """Kafka Connect runs Debezium in one pod. With highAvailability, a second pod stands by."""

    component = "kafkaConnect"
    has_flat_keys = False


@dataclass(frozen=True, kw_only=True)
class EventsWorkerSettings(Replicated):
    """The consumers of Kafka's topics. The pod that supervises Debezium gets the same resources."""

    component = "eventsWorker"
    has_flat_keys = False
