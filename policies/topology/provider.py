"""Presents the resources of pulumi-rabbitmq as the topology operator's, so that the same code reads both.

Each provider counts as a separate broker of an unknown series. Tests use the provider's input format, but do not run
its plugin.
"""

import json
import re
from functools import partial
from typing import Any

from ..resources import UNKNOWN, Decoded, Properties, Resource, Stack
from .specs import DEFAULTS, REFERENCE, is_hidden

PACKAGE = "rabbitmq:"
_KINDS = {
    f"{PACKAGE}index:VHost": "Vhost",
    **{
        f"{PACKAGE}index:{kind}": kind
        for kind in ("Queue", "Exchange", "Binding", "Policy", "OperatorPolicy", "Shovel")
    },
}
_BLOCKS = {"Queue": "settings.", "Exchange": "settings.", "Policy": "policy.", "OperatorPolicy": "policy."}
"""Where each kind has its fields, except for its name and vhost."""
_SHOVEL_ENDS = {
    "srcQueue": "info.sourceQueue",
    "destQueue": "info.destinationQueue",
    "srcExchange": "info.sourceExchange",
}
_INTEGER = re.compile(r"[-+]?[0-9]{1,18}")


class ProviderResource(Resource):
    """Has the kind and the spec of a custom resource, and the title of the original."""

    def __init__(self, original: Resource) -> None:
        super().__init__(original.type, original.name, original.urn, Properties(partial(_convert, original)))
        self.kind = _KINDS[original.kind]
        self.is_declared = original.is_declared
        self._title = original.title

    @property
    def title(self) -> str:
        return self._title

    def has_title(self, title: str) -> bool:
        return title == self._title


def list_provider_resources(stack: Stack) -> list[ProviderResource]:
    return list(map(ProviderResource, stack.resources_of_kind(*_KINDS)))


def _convert(resource: Resource) -> Decoded:
    """Each provider stands for one broker. A secret becomes unknown, so that no message repeats it."""
    kind = _KINDS[resource.kind]
    block = _BLOCKS.get(kind, "")
    paths = {name: name if name in ("name", "vhost") else block + name for name in DEFAULTS[kind]}
    spec = {name: _read(resource, path) for name, path in (paths | _SHOVEL_ENDS).items()}
    if spec.get("name") is None:
        # Pulumi has yet to generate it.
        spec["name"] = UNKNOWN
    if spec.get("durable") is None:
        spec["durable"] = False
    if resource.get("defaultQueueType") is not UNKNOWN and resource.get("defaultQueueType") == "undefined":
        spec["defaultQueueType"] = ""
    if (text := _read(resource, f"{block}argumentsJson")) is UNKNOWN or text:
        spec["arguments"] = _parse_json(text)
    if isinstance(spec.get("definition"), dict):
        spec["definition"] = {key: _parse_integer(value) for key, value in spec["definition"].items()}
    spec[REFERENCE] = {"namespace": PACKAGE, "name": resource.provider or "default"}
    return {"spec": spec}, frozenset()


def _read(resource: Resource, path: str) -> Any:
    if is_hidden(resource, path):
        return UNKNOWN
    value = resource.get(path)
    # Pulumi's Terraform bridge lists the defaults that it has applied.
    return {key: item for key, item in value.items() if key != "__defaults"} if isinstance(value, dict) else value


def _parse_json(text: Any) -> Any:
    try:
        return json.loads(text)
    except (TypeError, ValueError):
        return UNKNOWN


def _parse_integer(value: Any) -> Any:
    """The provider converts the numbers of a policy, but sends those in ``arguments`` as strings."""
    return int(value) if isinstance(value, str) and _INTEGER.fullmatch(value) else value
