"""Tests `eco2 check` on folders, and on the files of one folder."""

import json
import os
from pathlib import Path

import pytest

from tests.unit.cli.check.conftest import write_files
from tests.unit.cli.check.samples import (
    BINDINGS,
    EXCHANGES,
    MANIFESTS,
    NO_ROUTE,
    QUEUES,
    SOUND,
    UNRELATED,
    VHOSTS,
    inside,
    manifest,
)

PARTS = {"1-vhosts.json": VHOSTS, "2-queues.json": QUEUES, "3-exchanges.json": EXCHANGES, "4-bindings.json": BINDINGS}


@pytest.mark.parametrize("folder", ["conf.d", "definitions"])
def test_parts_are_one_topology_as_a_folder_and_as_files(check, folder: str) -> None:
    names = write_files(inside(folder, PARTS))
    result = check(None, folder)
    assert (result.code, result.findings) == (0, [])
    assert "1 exchange, 2 queues, 1 binding and 0 policies in 1 vhost" in result.out
    assert check(None, *reversed(names)) == result
    write_files({names[-1]: {"bindings": NO_ROUTE["bindings"]}})
    assert check(None, folder).located == [f"{folder}/2-queues.json:1 mistake no-route:work"]


def test_one_file_of_a_load_folder_is_checked_with_the_others(check) -> None:
    names = write_files(inside("conf.d", PARTS))
    assert check(None, names[-1]) == check(None, "conf.d")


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


@pytest.mark.parametrize(("sound", "broken"), [("dev", "prod"), ("eu", "us"), ("1", "2")])
def test_one_environment_does_not_complete_another(check, sound: str, broken: str) -> None:
    write_files({"0.json": VHOSTS, f"{sound}.json": EXCHANGES | QUEUES | BINDINGS, f"{broken}.json": QUEUES})
    assert check(None, ".").located == [f"{broken}.json:1 mistake missing-exchange:dead"]


def test_complete_file_that_needs_another_is_not_clean(check) -> None:
    billing = VHOSTS | {"queues": [QUEUES["queues"][0] | {"name": "billing"}]}
    assert check(None, *write_files({"billing.json": billing, "orders.json": SOUND})).findings == [
        "advisory missing-exchange:dead"
    ]


def test_manifests_in_subfolders_are_checked_together(check) -> None:
    write_files({f"{name[:-5]}/{name}": content for name, content in MANIFESTS.items()})
    assert check(None, ".", "--strict").code == 0


@pytest.mark.parametrize(("sound", "broken"), [("dev", "prod"), ("eu", "us")])
def test_environments_of_manifests_are_checked_apart(check, sound: str, broken: str) -> None:
    names = write_files(inside(sound, MANIFESTS) | inside(broken, MANIFESTS, without="binding.yaml"))
    result = check(None, ".")
    assert result.located == [f"{broken}/work.yaml:1 mistake no-route:work"]
    assert "separate environments" in result.out
    assert check(None, *names).located == result.located


def test_environment_with_subfolders_lends_none_to_another(check) -> None:
    files = {f"{name[:-5]}/{name}": content for name, content in MANIFESTS.items()}
    write_files(inside("eu", files) | inside("us", files, without="binding/binding.yaml"))
    assert check(None, ".").located == ["us/work/work.yaml:1 mistake no-route:work"]


def test_copied_manifest_is_no_environment(check) -> None:
    write_files(MANIFESTS | {"z.yaml": manifest("Queue", "parked", name="other", durable=True)})
    assert check(None, ".").located == ["z.yaml:1 mistake duplicate:parked"]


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
