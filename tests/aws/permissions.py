"""Compares the calls to AWS with the documented IAM policy."""

from collections.abc import Iterable
from dataclasses import replace
from fnmatch import fnmatchcase

from tests.aws.translation import Json
from tests.common.recording import RecordedResource
from tests.common.stacks import ROOT

POLICY = ROOT / "infra" / "services" / "aws" / "permissions.json"


def retagged(resource: RecordedResource) -> RecordedResource:
    """Removes one tag and adds another, as a new release might."""
    if "tags" not in resource.inputs:
        return resource
    tags = {key: value for key, value in resource.inputs["tags"].items() if key != "managed-by"}
    return replace(resource, inputs=resource.inputs | {"tags": tags | {"release": "next"}})


def denied_calls(calls: Iterable[str], statements: list[Json]) -> list[str]:
    """Returns the calls whose action no statement allows. Resources and conditions are not checked."""
    listed = [statement["Action"] for statement in statements if statement["Effect"] == "Allow"]
    allowed = [action for entry in listed for action in ([entry] if isinstance(entry, str) else entry)]
    actions = {f"{service.lower()}:{name}" for service, name in (call.split("/") for call in calls)}
    return sorted(action for action in actions if not any(fnmatchcase(action, pattern) for pattern in allowed))
