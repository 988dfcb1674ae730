"""Compares the warnings of two versions of a program, with the real engine."""

from pathlib import Path

import pytest

from eco2._cli.preview.report import Section
from tests.preview.repository import create_small_project, section

PREVIEW = "eco2 preview --base main"
PROGRAM = """
import os, pulumi
from pulumi_kubernetes.batch.v1 import Job
# When the provider compares this Job, it warns that it has no cluster.
Job("migrate", metadata={"name": "migrate", "annotations": {"pulumi.com/replaceUnready": "true"}})
pulumi.log.warn(f"{os.path.abspath(__file__)} runs in {os.getcwd()} with {os.environ['KUBECONFIG']}")
for key in pulumi.runtime.get_config_env():
    if key.startswith("shop:"):
        pulumi.log.warn(f"{key} is unused. Secret: {key in pulumi.runtime.get_config_secret_keys_env()}")
"""


def test_only_new_warnings_need_a_review(tmp_path: Path) -> None:
    repository = create_small_project(tmp_path, PROGRAM, "config:\n  shop:old: a\n")
    repository.append("Pulumi.dev.yaml", "  shop:new: {secure: ciphertext}")
    report = repository.shell(PREVIEW)
    assert report.startswith("Review carefully")
    assert section(report, Section.WARNINGS) == "  shop:new is unused. Secret: True"

    # This comparison reads the base's warnings from the cache.
    repository.write("Pulumi.dev.yaml", "config: {shop:old: b}")
    report = repository.shell(PREVIEW)
    assert report.startswith("OK")
    assert "The changed settings affect no resource" in report


@pytest.mark.long
def test_all_warnings_of_a_new_stack_are_new(tmp_path: Path) -> None:
    repository = create_small_project(tmp_path, PROGRAM)
    repository.write("Pulumi.test.yaml", "")
    assert "__main__.py runs in" in section(repository.shell(f"{PREVIEW} --stack test"), Section.WARNINGS)
