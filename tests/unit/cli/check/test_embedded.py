"""Tests `eco2 check` on definitions inside YAML."""

import json
from base64 import b64encode, encodebytes
from textwrap import indent

import pytest
import yaml

from tests.common.cli.check import SECRET, write_files
from tests.common.cli.samples import EXCHANGES, MANIFESTS, NO_ROUTE, QUEUES, SOUND, VHOSTS

TEXT = json.dumps(NO_ROUTE, indent=1)
LINE = TEXT.splitlines().index(' "queues": [') + 2
"""The line of the queue that has the mistake."""
ENCODED = b64encode(TEXT.encode()).decode()
CONFIG_MAP = "kind: ConfigMap\ndata:\n  definitions.json: "


def block(text: str, style: str = "|") -> str:
    return f"{style}\n{indent(text, ' ' * 8)}\n"


@pytest.mark.parametrize(
    ("content", "line"),
    [
        (CONFIG_MAP + block(TEXT), 3 + LINE),
        (CONFIG_MAP + block(TEXT, ">-"), 3 + LINE),
        (CONFIG_MAP + f"'{indent(TEXT, '    ')}'", 2 + LINE),
        (CONFIG_MAP + json.dumps(TEXT), 3),
        ("kind: Secret\nstringData:\n  mq: " + block(TEXT), 3 + LINE),
        (f"kind: Secret\ndata:\n  password: {SECRET}\n  mq: {ENCODED}", 4),
        ("kind: Secret\ndata:\n  mq: " + block(encodebytes(TEXT.encode()).decode()), 3),
        (json.dumps({"kind": "List", "items": [{"kind": "Secret", "data": {"mq": ENCODED}}]}), 1),
        ("rabbitmq:\n  extraSecrets:\n    load:\n      load_definition.json: " + block(TEXT), 4 + LINE),
        ("kind: Application\nspec:\n  values: " + block(CONFIG_MAP + block(TEXT)), 6 + LINE),
        (f"kind: Secret\ndata:\n  values.yaml: {b64encode((CONFIG_MAP + block(TEXT)).encode()).decode()}", 3),
        ("extraDeploy:\n  - " + block(CONFIG_MAP + block(TEXT)), 5 + LINE),
        ("definitions: " + TEXT, LINE),
        (
            "definitions:\n  queues: "
            + block(json.dumps(QUEUES["queues"])[1:-1])
            + "  exchanges: "
            + block(json.dumps(EXCHANGES["exchanges"])[1:-1]),
            3,
        ),
    ],
    ids=range(14),
)
def test_finding_has_the_line_in_the_outer_file(check, content: str, line: int) -> None:
    write_files({"deploy/mq.yaml": content})
    assert check(None, "deploy").located[0] == f"deploy/mq.yaml:{line} mistake no-route:work"
    assert check(content).located[0] == f"<stdin>:{line} mistake no-route:work"


def test_output_of_helm_has_both_formats_and_names_the_template(check) -> None:
    other = TEXT.replace('"dead"', '"gone"').replace("work", "jobs").replace("parked", "kept")
    documents = {name: content for name, content in MANIFESTS.items() if name != "binding.yaml"}
    documents["secret.yaml"] = CONFIG_MAP + block(other)
    result = check("".join(f"---\n# Source: shop/templates/{name}\n{text}" for name, text in documents.items()))
    assert result.findings == ["mistake no-route:work", "mistake no-route:jobs"]
    assert [line for line in result.out.splitlines() if "From" in line] == [
        "  From: shop/templates/work.yaml.",
        "  From: shop/templates/secret.yaml.",
    ]


def test_operator_objects_may_complete_the_definitions(check) -> None:
    result = check("---\n".join([MANIFESTS["dead.yaml"], CONFIG_MAP + block(json.dumps(VHOSTS | QUEUES))]))
    assert result.code == 0
    assert "advisory missing-exchange:dead" in result.findings


@pytest.mark.parametrize(
    ("image", "series"),
    [
        ("containers:\n  - image: rabbitmq:3-management", "3.13"),
        ("services:\n  mq:\n    image: 'mirror.invalid:5000/bitnami/rabbitmq:4.2.9-debian-12'", "4.2"),
        ("image:\n  repository: bitnami/rabbitmq\n  # Pinned.\n  tag: 3.12.1", "3.12"),
        ("image: rabbitmq:latest", "4.1"),
        ("image: shop/rabbitmq-exporter:1.0", "4.1"),
        ("image: rabbitmq:3.13\n---\nimage: rabbitmq:4.2", "4.1"),
    ],
    ids=range(6),
)
def test_series_comes_from_the_image_beside_the_definitions(check, image: str, series: str) -> None:
    config_map = CONFIG_MAP + block(json.dumps(SOUND | {"rabbit_version": "4.1.0"}))
    write_files({"mq/config.yaml": config_map, "mq/broker.yaml": image})
    assert f"for RabbitMQ {series}." in check(f"{config_map}---\n{image}").out
    assert f"for RabbitMQ {series}." in check(None, ".").out
    assert "for RabbitMQ 4.3." in check(None, ".", "--rabbitmq=4.3").out


def test_copy_in_an_annotation_is_not_checked_again(check) -> None:
    config_map = {"kind": "ConfigMap", "data": {"definitions.json": TEXT}}
    result = check(config_map | {"metadata": {"annotations": {"last-applied": json.dumps(config_map)}}})
    assert result.findings == ["mistake no-route:work"]


def test_placeholders_for_values_hide_no_mistake(check) -> None:
    text = TEXT.replace(f'"{SECRET}"', '{{ .Values.password | default "' + SECRET + '" | quote }}')
    text = text.replace('"app"', '"{{ include "user" . }}"').replace('"direct"', '"direct", "note": ${NOTE}')
    assert check(CONFIG_MAP + block(text)).located == [f"<stdin>:{3 + LINE} mistake no-route:work"]


@pytest.mark.parametrize(("name", "level"), [("${EXCHANGE}", "advisory"), ("${STAGE}.events", "mistake")])
def test_placeholder_may_stand_for_a_declared_name(check, name: str, level: str) -> None:
    text = json.dumps(SOUND).replace('"x-dead-letter-exchange": "dead"', f'"x-dead-letter-exchange": "{name}"')
    assert check(CONFIG_MAP + block(text)).findings[0] == f"{level} missing-exchange:{name}"


@pytest.mark.parametrize(("key", "level"), [("{{ .Values.key }}", "advisory"), ("${STAGE}.lost", "mistake")])
def test_placeholder_may_stand_for_a_bound_key(check, key: str, level: str) -> None:
    text = json.dumps(SOUND).replace('"routing_key": "failed"', f'"routing_key": "{key}"')
    assert check(CONFIG_MAP + block(text)).findings == [f"{level} no-route:work"]


@pytest.mark.parametrize(
    "content",
    [
        CONFIG_MAP + f"ENC[AES256_GCM,data:{SECRET}]",
        CONFIG_MAP + "'{{ .Files.Get \"mq\" }}'",
        CONFIG_MAP + block('{"vhosts": [{{ range .Values.vhosts }}{"name": "a"}{{ end }}]}'),
        "command: " + block(f"cat <<EOF | rabbitmqctl import_definitions\n{json.dumps(SOUND)}\nEOF"),
        "definitions:\n  bindings: [{exchange: dead, queue: parked}]",
        "spec:\n  patches:\n    - patch: " + block(MANIFESTS["work.yaml"]),
    ],
    ids=range(6),
)
def test_unreadable_definitions_are_never_clean(check, content: str) -> None:
    assert check(content).code == 2
    result = check("---\n".join([*MANIFESTS.values(), content]), "--strict")
    assert (result.code, result.findings) == (1, ["advisory not-read:<stdin>"])


def test_syntax_error_has_the_line_in_the_outer_file(check) -> None:
    result = check(CONFIG_MAP + block(TEXT.replace(f'"{SECRET}"', SECRET)))
    assert result.code == 2
    assert result.err.startswith("error: <stdin>: line 13: invalid JSON")


def test_values_in_a_string_are_read_and_broken_ones_are_an_error(check) -> None:
    values = yaml.safe_dump({"definitions": NO_ROUTE})
    assert check("spec:\n  values: " + block(values)).findings == ["mistake no-route:work"]
    write_files({"definitions.json": SOUND, "values.yaml": f"{values}\timage: a"})
    assert check(None, ".").err.startswith("error: values.yaml: line")


def test_objects_in_the_values_of_a_chart_are_checked(check) -> None:
    items = (f"  - {indent(text, '    ').lstrip()}" for name, text in MANIFESTS.items() if name != "binding.yaml")
    assert check("extraDeploy:\n" + "".join(items)).findings == ["mistake no-route:work"]
