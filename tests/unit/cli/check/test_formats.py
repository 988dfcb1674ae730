"""Tests `--strict` and `--format` of `eco2 check`."""

import json
from pathlib import Path

import pytest

from tests.common.cli.check import write_files
from tests.common.cli.samples import NO_ROUTE, QUEUES, SOUND

ADVISORY = SOUND | {"queues": [queue | {"type": "quorum"} for queue in QUEUES["queues"]]}


@pytest.mark.parametrize("name", ["text", "json", "github"])
def test_exit_code_is_the_same_in_every_format(check, name: str) -> None:
    def list_codes(*options: str) -> list[int]:
        return [check(content, f"--format={name}", *options).code for content in (SOUND, ADVISORY, NO_ROUTE, "{")]

    assert list_codes() == [0, 0, 1, 2]
    assert list_codes("--strict") == [0, 1, 1, 2]
    assert list_codes("--strict", "--accept=ignored-type") == [0, 0, 1, 2]


def test_json_has_findings_and_errors(check) -> None:
    result = check(None, *write_files({"a.json": NO_ROUTE, "b.json": "\n{"}), "--format=json")
    report = json.loads(result.out)
    [finding] = report["findings"]
    assert "matches no binding" in finding.pop("problem")
    assert finding.pop("fix").startswith("Bind a queue")
    assert finding == {
        "file": "a.json",
        "line": 1,
        "level": "mistake",
        "id": "no-route:work",
        "cause": "no-route",
        "subject": "queue work",
        "vhost": "shop",
        "fine_if": None,
        "sources": [],
    }
    assert [(error["file"], error["line"]) for error in report["errors"]] == [("b.json", 2)]
    assert report["totals"] == {"mistakes": 1, "advisories": 0, "accepted": 0}
    assert report["checked"]["queues"] == 2


def test_json_reports_an_invalid_option(check) -> None:
    [error] = json.loads(check(SOUND, "--format=json", "--rabbitmq=latest").out)["errors"]
    assert "release series" in error["message"]


def test_annotation_has_the_path_in_the_repository(check, monkeypatch) -> None:
    write_files({"deploy/a.json": NO_ROUTE, "deploy/b.json": ADVISORY})
    monkeypatch.setenv("GITHUB_WORKSPACE", str(Path.cwd()))
    monkeypatch.chdir("deploy")
    first, second, *_ = check(None, ".", "--format=github").out.splitlines()
    assert first.startswith("::error file=deploy/a.json,line=1,title=no-route%3Awork::a.json:1: mistake: queue work")
    assert second.startswith("::warning file=deploy/b.json,line=1,")
    assert check(NO_ROUTE, "--format=github").out.startswith("::error title=no-route%3Awork::<stdin>:")


def test_names_cannot_add_a_workflow_command(check, monkeypatch) -> None:
    monkeypatch.delenv("GITHUB_WORKSPACE", raising=False)
    name = "a,line=9::%0A\n::notice::##[group]"
    content = json.dumps(NO_ROUTE).replace('"work"', json.dumps(name))
    result = check(None, *write_files({f"{name}.json": content, f"{name}.yaml": "", "\n::b": "{"}), "--format=github")
    *commands, checked, found = result.out.splitlines()
    escaped = "a%2Cline=9%3A%3A%250A %3A%3Anotice%3A%3A##[group]"
    assert [line.split("::")[1] for line in commands] == [
        "error file= %3A%3Ab,line=2,title=eco2 check",
        f"error file={escaped}.json,line=1,title=no-route%3A{escaped}",
        "notice title=eco2 check",
    ]
    assert "queue a,line=9::%250A ::notice" in commands[1]
    assert (checked[:7], found[:5], result.err) == ("Checked", "Found", "")


def test_old_series_in_a_file_points_to_the_option(check) -> None:
    assert "--rabbitmq 4.4" in check(SOUND | {"rabbit_version": "3.12.1"}).out
    assert "--rabbitmq" not in check(SOUND, "--rabbitmq=3.12").out
