"""Tests `eco2 check` on folders, and on the files of one folder."""

import json
import os
from pathlib import Path

import pytest

from tests.common.cli.check import write_files
from tests.common.cli.layouts import PARTS
from tests.common.cli.samples import BINDINGS, EXCHANGES, MANIFESTS, QUEUES, SOUND, UNRELATED, VHOSTS, inside


def test_order_of_named_parts_does_not_matter(check) -> None:
    names = write_files(inside("definitions", PARTS))
    assert check(None, *reversed(names)) == check(None, "definitions")


@pytest.mark.parametrize(("late", "name"), [("1-vhosts.json", "shop"), ("3-exchanges.json", "dead")])
def test_declaration_in_a_later_file_stops_the_broker(check, late: str, name: str) -> None:
    write_files(inside("conf.d", PARTS, without=late) | {"conf.d/9.json": PARTS[late]})
    assert set(check(None, "conf.d").findings) == {f"mistake load-order:{name}"}


def test_order_is_that_of_characters_and_not_of_numbers(check) -> None:
    write_files(inside("mq", {"2.json": VHOSTS | EXCHANGES | QUEUES, "10.json": BINDINGS}))
    assert check(None, "mq").located[0] == "mq/10.json:1 mistake load-order:shop"


def test_order_of_unnumbered_files_is_only_an_advisory(check) -> None:
    result = check(None, *write_files({name[2:]: part for name, part in PARTS.items()}))
    assert result.code == 0
    assert result.findings == ["advisory load-order:shop"]


def test_load_folder_has_nothing_but_json(check) -> None:
    write_files(inside("conf.d", PARTS | {"README.md": "Read me.", ".gitkeep": "", "old/notes.txt": ""}))
    assert check(None, ".").findings == ["advisory load-folder:conf.d/README.md", "advisory load-folder:conf.d/old"]
    write_files({"conf.d/10-defaults.conf": "loopback_users = none"})
    assert check(None, ".").findings == []


def test_conflict_between_parts_names_both_files(check) -> None:
    fanout = {"exchanges": [EXCHANGES["exchanges"][0] | {"type": "fanout"}]}
    write_files(inside("conf.d", PARTS | {"5.json.bak": fanout}))
    result = check(None, "conf.d")
    assert result.located == ["conf.d/5.json.bak:1 mistake duplicate:dead"]
    assert "3-exchanges.json" in result.out.splitlines()[1]


@pytest.mark.parametrize("broken", ['{"exchanges": [', '{"exchanges": [{}]}'])
def test_broken_part_is_an_error_and_causes_no_mistake(check, broken: str) -> None:
    write_files(inside("conf.d", PARTS | {"3-exchanges.json": broken}))
    result = check(None, "conf.d")
    assert result.code == 2
    assert result.err.startswith("error: conf.d/3-exchanges.json: line 1")
    assert "Found 0 mistakes" in result.out


def test_unrelated_files_are_skipped_and_listed(check) -> None:
    write_files(UNRELATED)
    assert check(None, ".").code == 2
    write_files({".docker/mq.json": SOUND})
    result = check(None, ".", "--strict", "--format=json")
    assert result.code == 0
    assert set(json.loads(result.out)["skipped"]) == {*list(UNRELATED)[:-1], "node_modules"}


@pytest.mark.parametrize(
    ("name", "content"),
    [
        ("chart/templates/queue.yaml", "apiVersion: rabbitmq.com/v1beta1\n{{- include 'spec' . }}"),
        ("chart/templates/secret.yaml", "data:\n  definitions.json: {{ .Files.Get 'a' | b64enc }}"),
        ("roles/definitions.json.j2", '{"vhosts": [{% for name in vhosts %}]}'),
    ],
)
def test_template_is_an_advisory_and_hides_no_mistake(check, name: str, content: str) -> None:
    write_files({name: content})
    assert check(None, ".").code == 2
    write_files(inside("prod", MANIFESTS, without="binding.yaml"))
    assert check(None, ".").findings == ["mistake no-route:work", f"advisory not-read:{name}"]
    assert check(None, ".", "--strict", "--accept=no-route", f"--exclude={Path(name).parent}").code == 0


def test_links_to_folders_and_special_files_are_not_opened(check) -> None:
    write_files({"definitions.json": SOUND})
    Path("loop").symlink_to(".")
    os.mkfifo("pipe.json")
    result = check(None, ".")
    assert result.code == 0
    assert "link loop" in result.out
    assert "special file pipe.json" in result.out


@pytest.mark.parametrize("limit", ["folders.MOST_ENTRIES", "reader.MOST_MIB"])
def test_too_much_input_is_an_error(check, monkeypatch, limit: str) -> None:
    monkeypatch.setattr(f"eco2._cli.check.{limit}", 0)
    write_files({"definitions.json": SOUND})
    result = check(None, ".")
    assert (result.code, result.out) == (2, "")
    assert "--exclude" in result.err
