"""Calls every OpenAPI operation with valid and invalid data. All responses must match the document."""

import subprocess
import sys
from pathlib import Path

import pytest
from jsonschema_rs import validator_for

from tests.common.clients import ModelControl, Scans

pytestmark = pytest.mark.long

SCHEMATHESIS = Path(sys.executable).with_name("st")
CASES = 60
"""The maximum per operation. The same number applies to calls that are linked to another call's response."""

UNFIT = (
    # No schema can express what a valid photo is, which addresses are public, or whether a key was used before.
    "positive_data_acceptance",
)

METHODS = ["DELETE", "GET", "OPTIONS", "PATCH", "POST", "PUT", "TRACE"]
"""QUERY is omitted: it is a new method, which the gateway rejects as invalid HTTP."""


def test_responses_match_openapi_document(scans: Scans, model: ModelControl, tmp_path: Path) -> None:
    (tmp_path / "schemathesis.toml").write_text(f"[phases.coverage]\nunexpected-methods = {METHODS}")
    with model.set(vision_seconds=0.0, answer_seconds=0.0):
        command = (
            str(SCHEMATHESIS),
            "run",
            f"{scans.http.base_url}/openapi.json",
            "--checks=all",
            f"--exclude-checks={','.join(UNFIT)}",
            f"--max-examples={CASES}",
            "--generation-deterministic",
            "--continue-on-failure",
            "--request-timeout=20",
            "--warnings=off",
            "--no-color",
        )
        result = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, timeout=600, check=False)
    assert result.returncode == 0, f"{result.stdout}\n{result.stderr}"
    assert "No issues found" in result.stdout


def test_event_data_matches_status_schema(scans: Scans, model: ModelControl, photo: Path) -> None:
    """Schemathesis checks only that the data is a string."""
    document = scans.http.get("/openapi.json").json()
    status = {"$ref": "#/components/schemas/TaskStatus", "components": document["components"]}
    events = scans.events(scans.submit(photo))
    assert events[-1].data["status"] == "completed"
    for event in events:
        validator_for(status).validate(event.data)
