"""Reports which parts of the lab are running."""

import json

from eco2._base.errors import CliError
from eco2._base.paths import Checkout, read_environment
from eco2._engine.history import read_updates
from eco2._engine.pulumi import Pulumi
from lab.kubernetes.node import NodeState, NodeStatus
from lab.records import LabRecord, run_directory


def describe_lab_status(checkout: Checkout) -> tuple[bool, list[str]]:
    """Return whether this checkout's lab and stack are fully up, and the lines of the report."""
    record = LabRecord.load()
    if record is None:
        return False, ["no lab on this machine"]
    alive = record.node_processes()
    lines = [f"lab of {record.checkout}, stack {record.stack}"]
    complete = record.checkout == str(checkout.folder) and bool(record.content)
    for node in record.nodes:
        status = NodeStatus.read(run_directory(node) / "status.json")
        runs = node in alive
        complete = complete and runs and status.state is NodeState.UP
        lines.append(f"  {node}: {status.state if runs else 'does not run'} {status.message}".rstrip())
    url = read_api_url(checkout, record.stack)
    if url is None:
        return False, [*lines, "  no stack is deployed"]
    return complete, [*lines, f"  API {url}"] if url else lines


def read_api_url(checkout: Checkout, stack: str) -> str | None:
    """Return the stack's API URL, "" if it has no API, or None unless its last update or rollback has succeeded."""
    if not checkout.stack_file(stack).exists() or any(checkout.backend.glob(".pulumi/locks/**/*.json")):
        return None
    try:
        pulumi = Pulumi(checkout.project, stack, checkout.stack_file(stack), read_environment(checkout))
        if not any(update.has_succeeded for update in read_updates(pulumi)[:1]):
            return None
        return str(json.loads(pulumi.run("stack", "output", "--json")).get("api_url", ""))
    except (CliError, OSError):
        return None
