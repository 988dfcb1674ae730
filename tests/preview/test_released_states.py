"""A release deploys the programs in programs/, and today's code updates that state without losing data."""

import json
from collections.abc import Iterator
from pathlib import Path

import pytest

from infra.library.engine.data_resources import holds_data
from tests.common.releases import RELEASES, Release
from tests.common.stacks import ROOT
from tests.preview.offline_stack import UP, Json, OfflineStack, offline_stack

VERSION_0_1 = RELEASES[3]
ACCEPTED_BY = {
    "renamed_stores": RELEASES[2:],
    "renamed_app": RELEASES[2:],
    "renamed_monitoring": RELEASES[2:],
    "own_provider": RELEASES[2:],
    "protected_app": RELEASES[2:],
    "web_with_host": RELEASES[3:],
    "output_namespaces": RELEASES[4:],
}
MAIN = """
import os, runpy
os.environ["SUFFIX"] = {suffix!r}
for name in {names}:
    runpy.run_path(f"{folder}/{{name}}.py")
"""
ALIAS = 'import sys, infra; sys.modules["eco2"] = infra'
"""The checkouts of the first commits have the components only in ``infra``."""


@pytest.fixture
def stack(tmp_path: Path) -> Iterator[OfflineStack]:
    with offline_stack(tmp_path) as created:
        yield created


def run(stack: OfflineStack, command: str, *names: str, root: Path = ROOT, suffix: str = "-new") -> str:
    """Runs several programs as one. ``suffix`` is what the programs that rename a component add to its name."""
    main = MAIN.format(suffix=suffix, names=names, folder=Path(__file__).with_name("programs"))
    (stack.folder / "__main__.py").write_text(main if (root / "eco2").is_dir() else ALIAS + main)
    return stack.pulumi(*command.split(), root=root)


def describe_deployment(stack: OfflineStack) -> Json:
    """Returns what an update must keep: outputs, passwords, and the creation times of routes and data."""
    resources = json.loads(stack.pulumi("stack", "export", "--show-secrets"))["deployment"]["resources"]
    kept = {"outputs": json.loads(stack.pulumi("stack", "output", "--json"))}
    for resource in (resource for resource in resources if resource["type"].startswith("kubernetes:")):
        inputs = resource["inputs"]
        provider = "overseas" if "::overseas::" in resource["provider"] else ""
        key = f"{provider} {inputs['kind']} {inputs['metadata'].get('namespace')}/{inputs['metadata']['name']}"
        if holds_data(resource["type"], inputs) or inputs["kind"] in ("Ingress", "HTTPRoute"):
            kept[key] = resource["created"]
        if "data" in resource.get("ignoreChanges", ()):
            kept[f"{key} data"] = inputs["data"]
    return kept


def check_update(stack: OfflineStack, *names: str) -> str:
    """Updates the programs with today's code, and returns Pulumi's output."""
    before = describe_deployment(stack)
    output = run(stack, UP, *names)
    after = describe_deployment(stack)
    assert len(before) > 1
    assert {key: after.get(key) for key in before} == before
    return output


def test_rename_that_version_0_1_has_deployed_keeps_its_data(stack: OfflineStack) -> None:
    run(stack, UP, "renamed_stores", root=VERSION_0_1.root)
    assert "delete" not in run(stack, "preview", "renamed_stores")


@pytest.mark.long
@pytest.mark.parametrize("release", RELEASES[2:], ids=str)
def test_released_state_updates_without_data_loss(stack: OfflineStack, release: Release) -> None:
    names = [name for name, releases in ACCEPTED_BY.items() if release in releases]
    if renamed := [name for name in names if name.startswith("renamed")]:
        run(stack, UP, *renamed, root=release.root, suffix="")
    run(stack, UP, *names, root=release.root)

    output = check_update(stack, *names)

    assert "Cannot read the stack's state" not in output
    run(stack, "preview --expect-no-changes", *names)


@pytest.mark.long
def test_new_stack_and_new_rename_use_the_first_alias(stack: OfflineStack) -> None:
    assert "cache.cache.svc" in run(stack, "preview", "renamed_stores")
    run(stack, UP, "renamed_stores", root=VERSION_0_1.root, suffix="")
    check_update(stack, "renamed_stores")


def test_every_program_is_deployed() -> None:
    assert {file.stem for file in Path(__file__).with_name("programs").glob("*.py")} == ACCEPTED_BY.keys()
