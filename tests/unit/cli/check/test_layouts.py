"""Tests which files `eco2 check` takes to belong together. tests/slow/cli/check has generated repositories."""

import json
import re

import pytest

from tests.common.cli.check import write_files
from tests.common.cli.layouts import CHART, LAYOUTS, PARKED, kustomize, move, queue
from tests.common.cli.samples import SOUND


@pytest.mark.parametrize("name", LAYOUTS)
def test_layout_has_its_findings_as_a_folder_and_as_files(check, name: str) -> None:
    layout = LAYOUTS[name]
    files = write_files(layout.files)
    as_folder = check(None, ".", "--accept=not-read")
    as_files = check(None, *(layout.named or files), "--accept=not-read")
    assert layout.output in as_folder.out
    for result, expected in (as_folder, layout.findings), (as_files, layout.named_findings or layout.findings):
        assert [re.sub(r":\d+ ", " ", finding) for finding in result.located] == list(expected)
        assert (result.code, result.err) == (any(" mistake " in finding for finding in expected), "")


def test_one_step_in_many_kustomizations_is_one_advisory(check) -> None:
    for name in "abc":
        write_files(kustomize(name, queue(name), **CHART))
    assert check(None, ".").findings == ["advisory not-read:a/kustomization.yaml"]
    assert check(None, ".", "--accept=not-read:a/*").findings == ["advisory not-read:b/kustomization.yaml"]


@pytest.mark.parametrize(
    ("file", "text", "is_reported"),
    [
        ("rabbitmq.conf", "load_definitions = /definitions.json", True),
        ("config.yaml", "data:\n  rabbitmq.conf: |\n    definitions.local.path = /definitions", True),
        ("rabbitmq.conf", "# load_definitions = /definitions.json", False),
        ("other/rabbitmq.conf", "load_definitions = /definitions.json", False),
    ],
    ids=range(4),
)
def test_definitions_that_load_at_boot_need_a_user(check, file: str, text: str, is_reported: bool) -> None:
    write_files({file: text, "definitions.json": SOUND})
    assert check(None, ".").findings == []
    write_files({"definitions.json": SOUND | {"users": []}})
    assert check(None, ".").findings == ["advisory missing-user:users"] * is_reported


@pytest.mark.parametrize(
    ("file", "text", "code"),
    [
        ("a.yaml", queue("${NAME}") + " type: quorum", 2),
        ("a.json", '{"vhosts": [{"name": "${NAME}"},]}', 2),
        ("a.json", '{"vhosts": [{"name": "{{ name }}"} {"name": "a"}]}', 2),
        ("a.yaml", "definitions.json: " + json.dumps('{"vhosts": [{"name": "${NAME}"},]}'), 2),
        ("a.yaml", queue("a") + "${MORE_FIELDS}\n", 0),
        ("a.json", '{"vhosts": [{"name": ${NAME}}]}', 0),
        ("a.json", '{"vhosts": [{"name": "a"}${MORE}]}', 0),
    ],
    ids=range(7),
)
def test_placeholder_excuses_only_the_syntax_error_that_it_causes(check, file: str, text: str, code: int) -> None:
    write_files({file: text, "other/definitions.json": SOUND})
    result = check(None, ".")
    assert (result.code, result.findings) == (code, [] if code else [f"advisory not-read:{file}"])


@pytest.mark.parametrize("namespace", ["__NAMESPACE__", "'@@namespace@@'", "'%namespace%'", "YOUR_NAMESPACE"])
def test_placeholder_for_a_namespace_is_no_mistake(check, namespace: str) -> None:
    assert check(move(PARKED, namespace)).code == 0
