"""Tests `eco2 check` on the topology operator's objects."""

import json
from pathlib import Path

import pytest
import yaml

from tests.common.cli.check import SECRET
from tests.common.clients import ROOT

SOUND = (ROOT / "tests" / "data" / "topology.yaml").read_text()
WITHOUT_BROKER = SOUND.rpartition("---")[0]
WRONG_KEY = SOUND.replace("routingKey: invoices", "routingKey: bills")


def test_other_kinds_are_ignored(check) -> None:
    assert check(SOUND).out.splitlines() == [
        "Checked 1 exchange, 2 queues, 1 binding and 0 policies in 1 vhost, for RabbitMQ 4.2.",
        "Found 0 mistakes and 0 advisories.",
    ]


def test_files_are_checked_together(check) -> None:
    _, _, first, others = WRONG_KEY.split("---", 3)
    Path("queue.yaml").write_text(first)
    Path("empty.yaml").touch()
    result = check(others, "queue.yaml", "empty.yaml")
    assert result.code == 1
    assert result.out.startswith("queue.yaml:2: mistake: queue invoices [no-route:invoices]")


@pytest.mark.parametrize("dump", [json.dumps, yaml.safe_dump])
def test_list_of_kubectl_is_read(check, dump) -> None:
    items = list(filter(None, yaml.safe_load_all(WRONG_KEY)))
    assert check(dump({"kind": "List", "items": items})).findings == ["mistake no-route:invoices"]


@pytest.mark.parametrize(("name", "level"), [("daed", "mistake"), ("shared", "advisory")])
def test_without_the_broker_only_a_typo_is_certain(check, name: str, level: str) -> None:
    result = check(WITHOUT_BROKER.replace("exchange: dead", f"exchange: {name}"))
    assert result.findings[0] == f"{level} missing-exchange:{name}"


def test_option_overrides_the_series_of_the_image(check) -> None:
    deprecated = SOUND.replace("x-message-ttl: 8.64e+07", "x-queue-master-locator: random")
    assert check(deprecated).code == 0
    assert check(deprecated, "--rabbitmq=4.3").findings == ["mistake deprecated-feature:invoices"]


@pytest.mark.parametrize(
    ("content", "message"),
    [
        ("kind: Service", "found no exchange, queue, binding or policy"),
        ("a: 1\nname: {{ .Values.name }}", "line 2: this looks like a template"),
        ("{{- if .Values.enabled }}\nkind: Queue", "this looks like a template"),
        ("kind: Queue\nkind: Exchange", "line 2: kind appears twice"),
        (f"password: *{SECRET}", "line 1: invalid YAML"),
        (f"password: {SECRET}: a", "line 1: invalid YAML"),
        ("kind: \x01", "control character"),
        ("spec:\n\tname: a", "line 2: invalid YAML. Replace tabs"),
        ("apiVersion: rabbitmq.com/v1beta1\nkind: queue", "line 1: kind is 'queue', but must be Queue"),
        ("a: &a [*a]", "aliases are expanded"),
        pytest.param("a: " + "[" * 5000, "nesting", id="deep"),
    ],
)
def test_bad_yaml_exits_with_2_and_one_line(check, content: str, message: str) -> None:
    result = check(content)
    [line] = result.err.splitlines()
    assert result.code == 2
    assert message in line
