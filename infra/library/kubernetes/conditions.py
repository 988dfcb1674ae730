"""Makes Pulumi wait for the conditions that an operator sets in the status of a custom resource."""

import json

import pulumi

TIMEOUTS = pulumi.CustomTimeouts(create="10m", update="10m", delete="10m")
"""The default limit on a wait for an operator."""
SKIP_AWAIT = {"pulumi.com/skipAwait": "true"}
"""The annotation of an object that Pulumi does not wait for."""


def wait_for(conditions: tuple[str, ...]) -> str:
    """Returns the value for ``pulumi.com/waitFor``: one condition as a string, or several as a JSON list."""
    wanted = [f"condition={condition}" for condition in conditions]
    return wanted[0] if len(wanted) == 1 else json.dumps(wanted)
