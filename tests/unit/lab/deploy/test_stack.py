"""Tests a stack's deployment in the lab, up to the point where the engine starts."""

import json
import os
from pathlib import Path

import pytest

from eco2._base.cache import Cache
from eco2._base.errors import CliError
from eco2._base.paths import Checkout
from lab.builder.manifests import Manifests
from lab.deploy.stack import Stack


def test_deployment_that_is_refused_changes_nothing(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    checkout = Checkout(tmp_path)
    lock = checkout.backend / ".pulumi" / "locks" / "organization" / "dev.json"
    lock.parent.mkdir(parents=True)
    lock.write_text(json.dumps({"pid": os.getpid()}))
    checkout.environment.write_text("export API_URL=http://10.96.0.1\n")
    before = {file: file.read_bytes() for file in tmp_path.rglob("*") if file.is_file()}
    stack = Stack(checkout, "dev", {}, {}, str, Manifests(Cache(tmp_path / "cache"), checkout, tmp_path))

    with pytest.raises(CliError, match=f"another pulumi .process {os.getpid()}. is updating"):
        stack.deploy_stack()

    assert {file: file.read_bytes() for file in tmp_path.rglob("*") if file.is_file()} == before
