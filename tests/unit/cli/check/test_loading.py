"""Tests the findings on definitions that RabbitMQ does not load. The container tests compare them with a broker."""

import base64
import json

import pytest

from tests.common.cli.check import SECRET, write_files
from tests.common.cli.samples import BINDINGS, EXCHANGES, QUEUES, SOUND, VHOSTS

RIGHTS = {"user": "app", "vhost": "shop", "configure": "", "write": ".*", "read": ".*"}
URI = f"amqp://app:{SECRET}@north"
HASH = {"vhost": "shop", "name": "hash", "type": "x-consistent-hash"}
WITH_HASH = {"exchanges": [*EXCHANGES["exchanges"], HASH]}
POLICY = {"pattern": "^work$", "definition": {"max-length": 5}}


def add(section: str, **fields) -> dict:
    return SOUND | {section: [*SOUND.get(section, ()), fields]}


def add_queue(**fields) -> dict:
    return add("queues", **{"vhost": "shop", "name": "new"} | fields)


def add_parameter(component: str, value: object, name: str = "new") -> dict:
    return add("parameters", vhost="shop", component=component, name=name, value=value)


def add_shovel(fields: dict) -> dict:
    return add_parameter("shovel", {"src-uri": URI, "dest-uri": URI, "src-queue": "parked"} | fields)


def add_binding(**fields) -> dict:
    return add("bindings", **BINDINGS["bindings"][0] | fields)


MISTAKES = [
    (add("users", name="new", password=SECRET), "missing-field:new", "no field tags"),
    (add("users", name="new", password_hash=SECRET, tags=[]), "invalid-field:new", "must be Base64"),
    (add("users", name="new", password=SECRET, password_hash="", tags=[]), "invalid-field:new", "not both"),
    (add("users", name="new", password_hash="", hashing_algorithm="sha256", tags=""), "invalid-field:new", "log in"),
    (add("users", name="new", tags="", limits={"max-conections": 1}), "invalid-field:new", "is max-connections"),
    (add("users", **VHOSTS["users"][0]), "duplicate:app", "in parallel"),
    (SOUND | {"permissions": [RIGHTS, RIGHTS | {"read": ""}]}, "duplicate:app", "keeps only one"),
    (add("vhosts", name="new", metadata={"default_queue_type": "Quorum"}), "invalid-field:new", "one of classic"),
    (add("permissions", **RIGHTS | {"read": "*"}), "invalid-field:app", "read must be a regular expression"),
    (add("permissions", **RIGHTS | {"vhost": "/shop"}), "missing-vhost:app", "the closest name is shop"),
    (add("permissions", **RIGHTS | {"user": "App"}), "missing-user:App", "the closest name is app"),
    (add("topic_permissions", exchange="events", **RIGHTS), "missing-exchange:events", "refuses the file"),
    (add("exchanges", vhost="shop", name="amq.new", type="topic"), "invalid-name:amq.new", "skips"),
    (add("policies", vhost="shop", name="new", priority="1", **POLICY), "invalid-field:new", "without quotes"),
    (add("exchanges", **HASH | {"arguments": {"hash-property": "id"}}), "invalid-field:hash", "message_id"),
    (add_binding(source="hash", routing_key="10001") | WITH_HASH, "invalid-binding:hash:parked", "at most 10000"),
    (add_queue(durable="true"), "invalid-field:new", "refuses the file"),
    (add_queue(arguments=None), "invalid-field:new", "must be an object"),
    (add_queue(arguments={"note": None}), "invalid-field:new", "without null"),
    (add_queue(arguments={"x-max-priority": 1e1}), "invalid-field:new", "exponent"),
    (add_binding(source="amq.topic", routing_key=None), "missing-field:amq.topic:parked", "no routing_key"),
    (add_binding(source="", destination="failed"), "missing-queue:failed", "refuses the file"),
    (add_parameter("operator_policy", POLICY), "missing-field:new", "value.priority"),
    (add_parameter("vhost-limits", {"max-queues": 1}, "limits"), "invalid-field:limits", "all 2 queues"),
    (add_parameter("shovels", {}), "invalid-field:new", "the closest name is shovel"),
    (add_parameter("federation-upstream", {"uri": URI, "expires": "1"}), "invalid-field:new", "value.expires"),
    (add_shovel({"dest-uri": f"amqp://app:{SECRET}#@north"}), "invalid-field:new", "percent-encoded"),
    (add_shovel({"src-exchange": "dead"}), "invalid-field:new", "not both"),
    (add_shovel({"dest-protocol": "amqp10"}), "missing-field:new", "value.dest-address"),
    (SOUND | {"users": None}, "invalid-field:users", "must be a list"),
]


@pytest.mark.parametrize(("document", "finding", "words"), MISTAKES, ids=[words for *_, words in MISTAKES])
def test_fault_is_a_mistake(check, document: dict, finding: str, words: str) -> None:
    result = check(document)
    assert [found for found in result.findings if found.startswith("mistake")] == [f"mistake {finding}"]
    assert words in result.out


@pytest.mark.parametrize(
    ("document", "finding"),
    [
        (EXCHANGES | QUEUES | BINDINGS, "missing-vhost:dead"),
        ({"queues": [{"name": "a"}, {"name": "b"}]}, "missing-field:a"),
        ({"queues": [{"name": "a", "vhost": "/"}]}, "missing-vhost:a"),
        (add("permissions", **RIGHTS | {"vhost": "/"}), "missing-vhost:app"),
        (add("permissions", **RIGHTS | {"user": "guest"}), "missing-user:guest"),
        (add("users", name="new", password_hash="${HASH}", tags=[]), "invalid-field:new"),
        (add_binding(source="amq.rabbitmq.event"), "missing-exchange:amq.rabbitmq.event"),
        (add_shovel({}), "missing-plugin:new"),
    ],
)
def test_file_that_depends_on_its_broker_gets_one_advisory(check, document: dict, finding: str) -> None:
    assert check(document).findings == [f"advisory {finding}"]


@pytest.mark.parametrize(
    ("fields", "level"),
    [
        ({"rabbitmq_version": "4.2.5"}, "advisory"),
        ({"rabbit_version": "4.2.5"}, "mistake"),
        ({"rabbitmq_version": "4.3.6", "product_name": "RabbitMQ"}, "mistake"),
        ({"rabbitmq_version": "4.2.5", "exchanges": [EXCHANGES["exchanges"][0] | {"internal": False}]}, "mistake"),
    ],
)
def test_only_an_export_of_rabbitmqctl_binds_exclusive_queues(check, fields: dict, level: str) -> None:
    assert check(add_binding(destination="session") | fields).findings == [f"{level} missing-queue:session"]


def test_rule_of_a_newer_series_does_not_apply_to_an_older_one(check) -> None:
    document = add("permissions", **RIGHTS | {"read": "a" * 1025})
    assert check(document, "--rabbitmq=4.2").findings == []
    assert "on RabbitMQ 4.4, read must be at most" in check(document).out


@pytest.mark.parametrize(
    ("pattern", "expected"),
    [
        *((pattern, []) for pattern in (r"^\p{L}+$", "(?<name>a)(?i)b", "[[:alpha:]_-]", "[[a]", r"\Q(\E", r"\\u")),
        *((pattern, ["mistake"]) for pattern in (r"\u0041", r"\p{L}(", "a{70000}", "(?<=a+)b", "[:alpha:]")),
        *((pattern, ["advisory"]) for pattern in (r"[\w-.]", r"\y")),
    ],
)
def test_pattern_is_judged_as_by_pcre(check, pattern: str, expected: list[str]) -> None:
    result = check(add("permissions", **RIGHTS | {"read": pattern}))
    assert result.findings == [f"{level} invalid-field:app" for level in expected]


def test_invalid_policy_pattern_is_reported_once(check) -> None:
    document = add("policies", vhost="shop", name="new", **POLICY | {"pattern": "*"})
    assert check(document).findings == ["mistake invalid-policy:new"]


def test_utf_16_is_read_and_reported(check) -> None:
    content = json.dumps(SOUND).encode("utf-16")
    secret = f"kind: Secret\ndata:\n  definitions.json: {base64.b64encode(content).decode()}\n"
    assert check(content).findings == check(secret).findings == ["mistake invalid-field:encoding"]


def test_permission_may_use_the_user_of_an_earlier_file(check) -> None:
    files = {"1.json": VHOSTS, "2.json": EXCHANGES | QUEUES | BINDINGS, "3.json": {"permissions": [RIGHTS]}}
    write_files({f"definitions.d/{name}": content for name, content in files.items()})
    assert check(None, "definitions.d").findings == []
