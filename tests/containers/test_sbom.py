"""Tests the software bill of materials of the image that the pods run."""

import json
import re
import subprocess
from pathlib import Path

import pytest
from cyclonedx.validation.json import JsonStrictValidator

from lab.builder.photo_decoders import read_versions
from lab.builder.sbom import SCHEMA

pytestmark = pytest.mark.long

ROOT = Path(__file__).parents[2]


@pytest.mark.privileged
def test_sbom_lists_locked_packages_python_and_decoders(tmp_path: Path) -> None:
    out = tmp_path / "app.cdx.json"
    subprocess.run(["make", "--no-print-directory", "sbom", f"OUT={out}"], cwd=ROOT, check=True, capture_output=True)
    text = out.read_text()
    assert JsonStrictValidator(SCHEMA).validate_str(text) is None
    purls = [component["purl"] for component in json.loads(text)["components"]]
    locked = re.findall(r"^([a-z0-9._-]+)(?:\[.+\])?==([^\s;]+)", (ROOT / "app/requirements.lock").read_text(), re.M)
    pypi = {purl for purl in purls if purl.startswith("pkg:pypi/")}
    assert pypi == {f"pkg:pypi/{name}@{version}" for name, version in locked}
    assert any(re.match(r"pkg:deb/debian/python3@", purl) for purl in purls)
    tested = {f"pkg:generic/{library.partition(':')[2]}@{version}" for library, version in read_versions().items()}
    assert {purl for purl in purls if purl.startswith("pkg:generic/")} == tested
