"""Tests how Vhost.from_definitions reads exports and hand-written files."""

import json
import subprocess
from pathlib import Path

import pulumi
import pytest
from eco2 import Cluster, RabbitMQ, Vhost

from eco2._routing.files import LARGEST_MIB
from infra.library.engine.errors import SettingsError
from infra.library.rabbitmq.definitions_file import read_definitions
from tests.common.clients import ROOT
from tests.common.infra.definitions_file import SAMPLE, TEXT, file, read
from tests.common.manual import commands_in
from tests.common.policies.pack import as_stack
from tests.common.policies.topologies import analyze
from tests.common.recording import Recording, record
from tests.common.stacks import PINNED

__all__ = ["file"]
SECRET = "not-a-real-secret"
SECTIONS = {"exchanges": "Exchange", "queues": "Queue", "bindings": "Binding", "policies": "Policy"}


def adopt(file: Path, document, **arguments) -> Recording:
    file.write_text(json.dumps(document))
    return record(
        lambda: Vhost.from_definitions("a", file, broker=RabbitMQ.existing("mq", namespace="mq"), **arguments)
    )


def test_only_the_topology_is_declared_and_one_warning_names_the_rest(file: Path, monkeypatch) -> None:
    document = json.loads(TEXT)
    document["parameters"] = [{"component": "shovel", "name": "a", "value": {"src-uri": f"amqp://a:{SECRET}@host"}}]
    file.write_text(json.dumps(document))
    warnings = []
    monkeypatch.setattr(pulumi.log, "warn", lambda message, *_: warnings.append(message))
    cluster = Cluster(prometheus_namespace="metrics")

    stack = record(
        lambda: Vhost.from_definitions("a", file, broker=RabbitMQ.existing("mq", namespace="mq", cluster=cluster))
    )

    kinds = [resource.inputs["kind"] for resource in stack.resources if resource.metadata]
    assert sorted(kinds) == sorted(kind for section, kind in SECTIONS.items() for _ in document[section])
    integers, omissions = warnings
    assert "have integer arguments" in integers
    assert omissions == f"a leaves out these parts of {file}: users (1); shovel parameters (1)."
    assert SECRET not in str(stack.resources)


def test_documented_export_writes_the_topology_and_no_password(file: Path) -> None:
    document = json.loads(TEXT) | {
        "permissions": [{"user": "legacy", "vhost": "/", "configure": "", "write": "", "read": ""}],
        "parameters": [{"component": "shovel", "name": "a", "value": {"src-uri": f"amqp://a:{SECRET}@host"}}],
        "global_parameters": [{"name": "schema_definition_sync_upstream", "value": {"password": SECRET}}],
    }
    guide = (ROOT / "docs" / "how-to" / "queues.md").read_text()
    [command] = (command for command in commands_in(guide) if "export_definitions" in command)
    (file.parent / "stacks").mkdir()

    script = f"kubectl() {{ cat; }}; {command}"
    subprocess.run(["sh", "-c", script], input=json.dumps(document), text=True, cwd=file.parent, check=True)

    exported = (file.parent / "stacks" / "definitions.json").read_text()
    assert SECRET not in exported
    stack = adopt(file, json.loads(exported))
    for section, kind in SECTIONS.items():
        assert len(stack.of_kind(kind)) == len(document[section])


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16", "utf-16-be"])
def test_file_from_windows_gives_the_same_result(file: Path, encoding: str) -> None:
    assert read(file, TEXT.replace("\n", "\r\n").encode(encoding)) == read_definitions(SAMPLE, "/")


def test_other_spellings_give_the_same_result(file: Path) -> None:
    text = TEXT.replace('"arguments": {}', '"arguments": []').replace('"durable": true', '"durable": "true"')
    document = json.loads(text.replace('"priority": 5', '"priority": "5"').replace('"auto_delete": false, ', ""))
    document["exchanges"] += [{"name": ""}, {"name": "amq.topic"}]
    document["bindings"] += [{"source": "", "destination": "parked", "routing_key": "parked"}]
    for section in SECTIONS:
        document[section] *= 2
    assert read(file, document) == read_definitions(SAMPLE, "/")


@pytest.mark.parametrize(
    ("fields", "default", "expected"),
    [
        ({}, "undefined", "classic"),
        ({}, "quorum", "quorum"),
        ({"auto_delete": True}, "quorum", "classic"),
        ({"type": "rabbit_classic_queue"}, "quorum", "classic"),
        ({"type": "classic", "arguments": {"x-queue-type": "stream"}}, None, "stream"),
    ],
)
def test_queue_type_comes_from_the_argument_the_field_or_the_vhost(file: Path, fields, default, expected) -> None:
    document = {
        "vhosts": [{"name": "/", "metadata": {"default_queue_type": default}}],
        "queues": [{"name": "a", **fields}],
    }
    assert [queue.type for queue in read(file, document).definitions.queues] == [expected]


def test_one_vhost_is_selected_with_its_metadata(file: Path) -> None:
    document = json.loads(TEXT)
    document["vhosts"].append({"name": "shop", "metadata": {"tags": ["eu"], "default_queue_type": "quorum"}})
    document["queues"].append({"vhost": "shop", "name": "own"})
    result = read(file, document, "shop")
    assert [queue.name for queue in result.definitions.queues] == ["own"]
    assert result.vhost_spec == {"tags": ["eu"], "defaultQueueType": "quorum"}
    assert "other vhosts ('/')" in result.omissions


def test_export_of_one_vhost_loads_under_another_name(file: Path) -> None:
    document = {"queues": [{"name": "a"}], "policies": json.loads(TEXT)["policies"]}
    assert len(read(file, document, "other").definitions.policies) == 2


@pytest.mark.parametrize(
    "document",
    [
        {"original_vhost_name": "shop", "queues": [{"name": "a"}]},
        {"vhosts": [{"name": "/"}, {"name": "shop"}], "queues": [{"name": "a", "vhost": "shop"}]},
    ],
)
def test_vhost_must_be_given_if_the_topology_is_not_in_the_default_one(file: Path, document) -> None:
    assert read(file, document, "shop").vhost_hint == ""
    with pytest.raises(SettingsError, match=r"set vhost.*pass vhost='/'") as refusal:
        adopt(file, document)
    assert "'shop'" in str(refusal.value)
    assert {queue.spec["vhost"] for queue in adopt(file, document, vhost="/").of_kind("Queue")} <= {"/"}


def test_binding_of_a_server_named_queue_is_no_mistake(file: Path) -> None:
    assert read(file, {"bindings": [{"source": "amq.topic", "destination": "amq.gen-1"}]}).definitions.bindings == []


def test_what_the_operator_cannot_declare_is_named(file: Path) -> None:
    document = {
        "rabbit_version": "3.8.9",
        "exchanges": [{"name": "hidden", "type": "topic", "internal": True}],
        "queues": [{"name": "amq.gen-1"}, {"name": "a", "argument": {}}],
        "bindings": [{"source": "hidden", "destination": name} for name in ("a", "exclusive")],
        "policies": [{"name": "mirror", "pattern": "", "definition": {"ha-mode": "all"}}],
    }
    result = read(file, document, supports_mirroring=False)
    assert [binding.queue for binding in result.definitions.bindings] == ["a"]
    assert result.definitions.policies == []
    for name in ("hidden", "amq.gen-1", "argument", "bindings[1]: hidden to exclusive", "mirror"):
        assert f"('{name}')" in " ".join(result.omissions)
    assert len(read(file, document).definitions.policies) == 1


@pytest.mark.parametrize(
    ("content", "message"),
    [
        (b" \n", "the file is empty"),
        (b'{"queues": [\n', "line 2, column 1: the file ends too early"),
        (b'{"queues": [{},]}', "trailing comma"),
        (b"{\n// queues\n}", "line 2, column 1: JSON does not allow comments"),
        (f'{{"users": [{{"password": {SECRET}}}]}}'.encode(), "line 1, column 25: invalid JSON"),
        (b'{\n"queues": "\xe9"}', "line 2 is not UTF-8"),
        (b'{"queues": [], "queues": [1]}', "queues appears twice"),
        (b'{"queues": [{"name": "a", "name": "b"}]}', "queues[0].name appears twice"),
        (rb'{"queues": [{"name": "\ud800"}]}', "queues[0].name has an invalid Unicode escape"),
        (rb'{"queues": [{"a\nb": 1e999}]}', r"queues[0]['a\nb'] must be a finite number"),
        (b'{"queues": [NaN]}', "queues[0] must be a finite number"),
        pytest.param(b"[" * 100_000, "levels of nesting", id="deep"),
        pytest.param(b" " * (LARGEST_MIB * 2**20 + 1), "larger than 16 MiB", id="large"),
        ([], "one JSON object"),
        ({"name": "package"}, "none of RabbitMQ's lists"),
        ({"queues": [{"name": "a", "vhost": "shop"}]}, "no vhost '/'. Set vhost to one of 'shop'"),
        ({"queues": [{"name": "a"}, {}]}, "queues[1].name is missing"),
        ({"queues": [{"name": "a", "durable": "yes"}]}, "queues[0].durable must be true or false"),
        ({"queues": [{"name": "a"}, {"name": "a", "durable": False}]}, "queues[1]: An earlier entry defines 'a'"),
        ({"queues": [{"name": "a", "arguments": {"x": 2**63 - 1}}]}, "queues[0]: The argument 'x'"),
        ({"bindings": [{"source": "amq.topic", "destination": "a"}]}, "the queue 'a' (bindings[0])"),
    ],
)
def test_bad_file_gets_one_line_with_place_and_cause(file: Path, content, message: str) -> None:
    with pytest.raises(SettingsError) as raised:
        read(file, content)
    [line] = str(raised.value).splitlines()
    assert line.startswith(f"{file}: ")
    assert message in line
    assert SECRET not in line


def test_missing_file_names_the_folder() -> None:
    with pytest.raises(SettingsError, match=r"absent\.json: No such file.* relative to /"):
        read_definitions(Path("absent.json"), "/")


def test_all_missing_ends_are_named_at_once(file: Path) -> None:
    bindings = [{"source": "amq.topic", "destination": f"queue{number}"} for number in range(8)]
    with pytest.raises(SettingsError, match=".*".join(f"queue{number}" for number in range(8))):
        read(file, {"bindings": bindings})


@pytest.mark.parametrize(
    ("fields", "message"),
    [({"type": "quorum"}, "import ignores the field type"), ({"auto_delete": True}, "The operator recreates")],
)
def test_doubtful_queue_is_declared_with_a_warning(file: Path, fields: dict, message: str) -> None:
    result = read(file, {"queues": [{"name": "a", **fields}]})
    assert len(result.definitions.queues) == 1
    assert [message in warning for warning in result.review.warnings] == [True]


DEAD_LETTER_ROUTE = {
    "rabbitmq_version": "4.2.5",
    "queues": [{"name": "work", "arguments": {"x-dead-letter-exchange": "dead"}}, {"name": "parked"}],
    "bindings": [{"source": "dead", "destination": "parked", "routing_key": "other"}],
}


@pytest.mark.parametrize("exchanges", [[], [{"name": "dead", "type": "fanout", "internal": True}]])
def test_internal_dead_letter_exchange_does_not_block(file: Path, exchanges: list) -> None:
    assert read(file, DEAD_LETTER_ROUTE | {"exchanges": exchanges}).review.warnings == []
    stack = record(lambda: Vhost.from_definitions("a", file, broker=RabbitMQ("mq", cluster=PINNED)))
    assert [line for line in analyze(as_stack(stack).resources) if "limit-images-by-tag" not in line] == []


EXPORT = {"rabbitmq_version": "4.2.5", "queues": [{"name": "refunds"}]}
DEAD = {"name": "dead", "type": "direct"}


@pytest.mark.parametrize(
    ("document", "message", "name"),
    [
        (
            EXPORT | {"bindings": [{"source": "amq.fanout", "destination": name} for name in ("refnuds", "exclusive")]},
            "refnuds, which is not declared (the closest name is refunds)",
            "missing-queue:refnuds",
        ),
        (DEAD_LETTER_ROUTE | {"exchanges": [DEAD | {"internal": True}]}, "matches no binding", "no-route:work"),
        (DEAD_LETTER_ROUTE | {"exchanges": [DEAD], "bindings": []}, "matches no binding", "no-route:work"),
        ({"queues": [{"name": "a", "args": {"x-max-length": 1}}]}, "ignores the field args", "ignored-setting:a"),
        (EXPORT | {"bindigns": [{"source": "a"}]}, "the closest name is bindings", "ignored-setting:bindigns"),
    ],
)
def test_mistake_in_a_file_is_refused_until_it_is_accepted(file: Path, document, message: str, name: str) -> None:
    with pytest.raises(SettingsError) as refusal:
        adopt(file, document)
    assert message in str(refusal.value)
    assert f"accept=['{name}']" in str(refusal.value)
    assert len(adopt(file, document, accept=[name]).of_kind("Queue")) == len(document["queues"])


def test_dead_letters_may_go_to_an_exclusive_queue_that_an_export_omits(file: Path) -> None:
    bindings = [{"source": "dead", "destination": "exclusive", "routing_key": "work"}]
    assert len(adopt(file, DEAD_LETTER_ROUTE | {"exchanges": [DEAD], "bindings": bindings}).of_kind("Queue")) == 2
