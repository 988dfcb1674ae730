"""Programs whose components share objects on a broker."""

from tests.common.releases import Release
from tests.preview.offline_stack import Result

WITH_DUPLICATES = Release("76f7cb078d656d900ad108e1f44c41cd32f385ae")
"""In this release, each component has a resource of its own for a shared object."""


def read_messages(result: Result, severity: str) -> str:
    return "\n".join(event["message"] for event in result.diagnostics if event["severity"] == severity)
