"""The AWS resources that the program registers, in OpenTofu's JSON syntax.

This takes the place of Pulumi's bridge, which does the same between Pulumi's names and those of Terraform's provider.
"""

import json
import re
from collections.abc import Iterable, Mapping
from typing import Any

from pulumi.runtime.mocks import MockResourceArgs

from tests.unit.conftest import Echo, Made, run_stack

Json = dict[str, Any]

_PREFIXES = {"ec2": "aws", "rds": "aws_db"}
"""Of the types of Pulumi's modules; of all others it is ``aws_MODULE``."""
_NAMED_BY = {
    "aws_db_instance": "identifier",
    "aws_eks_node_group": "node_group_name",
    "aws_elasticache_replication_group": "replication_group_id",
}
"""Where Pulumi puts the name that it makes up, if not into ``name``."""
_OUTPUTS = ("arn", "name", "latestVersion")
"""What one resource takes from another, besides its id."""


class _References(Echo):
    """Answers with expressions, which OpenTofu evaluates in the inputs of other resources."""

    def new_resource(self, args: MockResourceArgs) -> tuple[str, Json]:
        id_, state = super().new_resource(args)
        if not args.typ.startswith("aws:"):
            return id_, state
        at = address(args.typ, args.name)
        return f"${{{at}.id}}", state | {key: f"${{{at}.{_snake(key)}}}" for key in _OUTPUTS}


def prod(**settings: Any) -> dict[str, Made]:
    """The AWS resources of prod with these settings, by their addresses in OpenTofu."""
    made = run_stack("prod", _References, **settings).made
    return {address(one.type, one.name): one for one in made if one.type.startswith("aws:")}


def address(token: str, name: str) -> str:
    """Of ``aws:eks/nodeGroup:NodeGroup`` and ``data``: ``aws_eks_node_group.data``."""
    module, _, kind = re.split("[/:]", token.removeprefix("aws:"))
    return f"{_PREFIXES.get(module, f'aws_{module}')}_{_snake(kind)}.{name}"


def module(resources: Mapping[str, Made], schemas: Json, ignored: Mapping[str, Iterable[str]] | None = None) -> Json:
    """The content of a ``main.tf.json``. ``ignored`` are more attributes whose changes do not count, by type."""
    addresses = {made.urn: at for at, made in resources.items()}
    blocks: Json = {}
    for at, made in resources.items():
        kind = at.partition(".")[0]
        schema = schemas[kind]["block"]
        name = _NAMED_BY.get(kind, "name")
        made_up = {name: f"{made.name}-0a1b2c3"} if name in schema["attributes"] else {}
        keeps = [*(_name(key, schema) for key in sorted(made.keeps)), *(ignored or {}).get(kind, ())]
        blocks.setdefault(kind, {})[made.name] = {
            **made_up,
            **_arguments(made.inputs, schema),
            "depends_on": sorted(addresses[urn] for urn in made.depends_on if urn in addresses),
            "lifecycle": {"ignore_changes": keeps},
        }
    return {"resource": blocks} if blocks else {}


def _arguments(inputs: Json, schema: Json) -> Json:
    names = {key: _name(key, schema) for key in inputs}
    return {name: _value(inputs[key], name, schema) for key, name in names.items()}


def _name(key: str, schema: Json) -> str:
    """Pulumi names a list in the plural. A name that the schema lacks is passed on, for the provider to refuse."""
    name, known = _snake(key), schema.get("attributes", {}) | schema.get("block_types", {})
    singular = name.removesuffix("s")
    return singular if name not in known and singular in schema.get("block_types", {}) else name


def _value(value: Any, name: str, schema: Json) -> Any:
    if nested := schema.get("block_types", {}).get(name):
        # Where there can be only one block, Pulumi has no list.
        return [_arguments(one, nested["block"]) for one in (value if isinstance(value, list) else [value])]
    match schema.get("attributes", {}).get(name, {}).get("type"), value:
        case "string", dict():
            return json.dumps(value, sort_keys=True)
        case [_, ["object", fields]], list():
            return [dict.fromkeys(fields) | _arguments(one, {}) for one in value]
    return value


def _snake(name: str) -> str:
    return re.sub("(?<=.)(?=[A-Z])", "_", name).lower()
