"""Models a vhost from the definitions that a running broker exports."""

from dataclasses import replace
from typing import Any

from .definitions_file import DefinitionsFile, VhostContents
from .json_file import Entry
from .vhost import VhostModel


def build_vhost_model(export: dict[str, Any], vhost: str) -> VhostModel:
    """Returns what the routing model needs to choose policies and routes. Raises ``InputError``."""
    contents = VhostContents(DefinitionsFile(Entry("", export, {})), vhost)
    queues = [
        replace(queue, arguments={**queue.arguments, "x-queue-type": contents.get_stated_type(queue)})
        for queue in contents.queues
    ]
    objects = [*queues, *contents.exchanges, *contents.bindings, *contents.policies, *contents.operator_policies]
    return VhostModel(objects=objects, series=contents.file.series)
