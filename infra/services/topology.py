"""The library's ``Topology`` and ``User`` with Eco²'s vhost as the default, and with short names."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from ..application import ECO2, VHOST
from ..library.rabbitmq import topology, users
from ..library.rabbitmq.protocols import Definitions, Rights


@dataclass(frozen=True, kw_only=True)
class TopologyArgs(topology.TopologyArgs):
    definitions: Definitions = ECO2
    qualified_names: bool = False


@dataclass(frozen=True, kw_only=True)
class UserArgs(users.UserArgs):
    vhost: str = VHOST
    qualified_names: bool = False


def permission_spec(service: Rights, cluster: Mapping[str, str], vhost: str = VHOST) -> dict[str, Any]:
    return users.permission_spec(service, cluster, vhost)
