"""Translates the AWS resources that the program registers into OpenTofu's JSON syntax.

This replaces Pulumi's bridge, which maps Pulumi's names to those of Terraform's provider in the same way.
"""

import json
import re
from collections.abc import Iterable, Mapping
from typing import Any
from unittest.mock import patch

from pulumi.runtime.mocks import MockResourceArgs

from tests.common.recording import EchoMocks, RecordedResource
from tests.common.stacks import run_stack

Json = dict[str, Any]

_PREFIXES = {"ec2": "aws", "rds": "aws_db"}
"""Terraform's type prefixes by Pulumi module. The default is ``aws_MODULE``."""
_NAMED_BY = {
    "aws_db_instance": "identifier",
    "aws_eks_node_group": "node_group_name",
    "aws_elasticache_replication_group": "replication_group_id",
}
"""The attribute that receives Pulumi's generated name, if it is not ``name``."""
_OUTPUTS = ("arn", "name", "latestVersion")
"""The outputs that other resources refer to, besides the ID."""


class _References(EchoMocks):
    """Mocks outputs as reference expressions, which OpenTofu evaluates in the inputs of other resources."""

    def new_resource(self, args: MockResourceArgs) -> tuple[str, Json]:
        id_, state = super().new_resource(args)
        if not args.typ.startswith("aws:"):
            return id_, state
        resource_address = address(args.typ, args.name)
        return f"${{{resource_address}.id}}", state | {
            key: f"${{{resource_address}.{_snake(key)}}}" for key in _OUTPUTS
        }


def prod(**settings: Any) -> dict[str, RecordedResource]:
    """Returns prod's AWS resources for these settings, keyed by OpenTofu address."""
    # The bucket's name is a reference expression here, which is not a valid name.
    with patch("infra.library.postgres.backups.check_url"):
        resources = run_stack("prod", _References, **settings).resources
    return {
        address(resource.type, resource.name): resource for resource in resources if resource.type.startswith("aws:")
    }


def address(token: str, name: str) -> str:
    """Maps ``aws:eks/nodeGroup:NodeGroup`` and ``data`` to ``aws_eks_node_group.data``, for example."""
    module, _, kind = re.split("[/:]", token.removeprefix("aws:"))
    return f"{_PREFIXES.get(module, f'aws_{module}')}_{_snake(kind)}.{name}"


def module(
    resources: Mapping[str, RecordedResource], schemas: Json, ignored: Mapping[str, Iterable[str]] | None = None
) -> Json:
    """Returns the content of a ``main.tf.json``. ``ignored`` lists extra ``ignore_changes`` attributes by type."""
    addresses = {resource.urn: resource_address for resource_address, resource in resources.items()}
    blocks: Json = {}
    for resource_address, resource in resources.items():
        kind = resource_address.partition(".")[0]
        schema = schemas[kind]["block"]
        name = _NAMED_BY.get(kind, "name")
        made_up = {name: f"{resource.name}-0a1b2c3"} if name in schema["attributes"] else {}
        keeps = [*(_name(key, schema) for key in sorted(resource.keeps)), *(ignored or {}).get(kind, ())]
        blocks.setdefault(kind, {})[resource.name] = {
            **made_up,
            **_arguments(resource.inputs, schema),
            "depends_on": sorted(addresses[urn] for urn in resource.depends_on if urn in addresses),
            "lifecycle": {"ignore_changes": keeps},
        }
    return {"resource": blocks} if blocks else {}


def _arguments(inputs: Json, schema: Json) -> Json:
    names = {key: _name(key, schema) for key in inputs}
    return {name: _value(inputs[key], name, schema) for key, name in names.items()}


def _name(key: str, schema: Json) -> str:
    """Returns Terraform's name for a key.

    Pulumi uses the plural for lists. A name that is not in the schema is passed through, so that the provider rejects
    it.
    """
    name = _snake(key)
    known = schema.get("attributes", {}) | schema.get("block_types", {})
    singular = name.removesuffix("s")
    return singular if name not in known and singular in schema.get("block_types", {}) else name


def _value(value: Any, name: str, schema: Json) -> Any:
    if nested := schema.get("block_types", {}).get(name):
        # Pulumi does not use a list where only one block is allowed.
        return [_arguments(element, nested["block"]) for element in (value if isinstance(value, list) else [value])]
    match schema.get("attributes", {}).get(name, {}).get("type"), value:
        case "string", dict():
            return json.dumps(value, sort_keys=True)
        case [_, ["object", fields]], list():
            return [dict.fromkeys(fields) | _arguments(element, {}) for element in value]
    return value


def _snake(name: str) -> str:
    return re.sub("(?<=.)(?=[A-Z])", "_", name).lower()
