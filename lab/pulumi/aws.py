"""A stand-in for Pulumi's AWS plugin that supports only previews. `eco2 preview` also uses it for other providers.

It knows only the inputs of a resource, and not which changes replace it. Any call that would read or
change an account fails with an explanation.
"""

import json
import sys
from collections.abc import Mapping
from importlib import metadata
from typing import Any, NoReturn

from pulumi.provider.experimental.property_value import PropertyValue
from pulumi.provider.experimental.provider import (
    CheckRequest,
    CheckResponse,
    ConfigureRequest,
    ConfigureResponse,
    CreateRequest,
    CreateResponse,
    DiffRequest,
    DiffResponse,
    ParameterizeRequest,
    ParameterizeResponse,
    Provider,
    UpdateRequest,
    UpdateResponse,
)
from pulumi.provider.experimental.server import main as serve
from pulumi.runtime.rpc import UNKNOWN

from lab.pulumi.plugin import exit_with_engine

POLICIES = ("assumeRolePolicy", "policy")
"""Programs may write these inputs as objects. The official plugin converts them to JSON text."""


def refuse_operation(reason: str) -> NoReturn:
    """Reject an operation that previews do not need."""
    raise RuntimeError(
        f"{reason}: this is the lab's stand-in for Pulumi's AWS plugin, which takes part in previews and has no "
        "account. Use the official Pulumi CLI, which installs the real plugin by itself (docs/how-to/aws.md)"
    )


class PreviewProvider(Provider):
    """Accepts all inputs, and rejects all real operations."""

    async def configure(self, request: ConfigureRequest) -> ConfigureResponse:
        return ConfigureResponse(accept_secrets=True, supports_preview=True)

    async def parameterize(self, request: ParameterizeRequest) -> ParameterizeResponse:
        package: Any = request.parameters
        return ParameterizeResponse(package.name, package.version)

    async def check(self, request: CheckRequest) -> CheckResponse:
        inputs = request.new_inputs
        return CheckResponse(
            inputs={**inputs, **{key: policy_to_json(inputs[key]) for key in POLICIES if key in inputs}}
        )

    async def create(self, request: CreateRequest) -> CreateResponse:
        if not request.preview:
            refuse_operation(f"{request.urn} cannot be created")
        return CreateResponse(resource_id="", properties=request.properties)

    async def diff(self, request: DiffRequest) -> DiffResponse:
        old, new = request.old_state, request.new_inputs
        changed = sorted(key for key in old.keys() | new.keys() if old.get(key) != new.get(key))
        return DiffResponse(changes=bool(changed), diffs=changed)

    async def update(self, request: UpdateRequest) -> UpdateResponse:
        if not request.preview:
            refuse_operation(f"{request.urn} cannot be updated")
        return UpdateResponse(properties=request.news)

    async def _refuse_read_or_delete(self, request: Any) -> NoReturn:
        refuse_operation(f"{request.urn} cannot be read or deleted")

    read = delete = _refuse_read_or_delete

    async def invoke(self, request: Any) -> NoReturn:
        refuse_operation(f"{request.tok} cannot be asked")


def policy_to_json(policy: PropertyValue) -> PropertyValue:
    """Return a policy as JSON. If it contains an unknown value, the result is unknown."""
    if not isinstance(policy.value, Mapping):
        return policy
    text = json.dumps(policy, default=_unwrap_value, sort_keys=True, separators=(",", ":"))
    return PropertyValue(UNKNOWN if UNKNOWN in text else text, is_secret=policy.contains_secret())


def _unwrap_value(value: Any) -> Any:
    return value.value if isinstance(value, PropertyValue) else dict(value)


def main() -> None:
    exit_with_engine()
    version = next((sdk.version for sdk in metadata.distributions(name="pulumi-aws")), "0.0.0")
    serve(sys.argv[1:], version, PreviewProvider())
