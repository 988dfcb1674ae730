"""Tests that RabbitMQ's definitions file matches the topology operator's custom resources one to one."""

import base64
import hashlib
import json
import subprocess
import sys
from typing import Any

from app.definitions import ADMINISTRATOR, build_broker_definitions, hash_password, password_variable
from tests.common.recording import Recording
from tests.common.stacks import ROOT

DEFINITIONS = build_broker_definitions({"scan-api": "open sesame", ADMINISTRATOR: "secret"})


def specs(stack: Recording, kind: str) -> list[dict[str, Any]]:
    return [resource.spec for resource in stack.of_kind(kind)]


def same_items(actual: list[Any], expected: list[Any]) -> bool:
    def as_set(items: list[Any]) -> list[str]:
        return sorted(json.dumps(item, sort_keys=True) for item in items)

    return bool(actual) and as_set(actual) == as_set(expected)


def test_vhost_matches_custom_resource(dev: Recording) -> None:
    [vhost] = specs(dev, "Vhost")
    assert DEFINITIONS["vhosts"] == [{"name": vhost["name"], "default_queue_type": vhost["defaultQueueType"]}]


def test_exchanges_match_custom_resources(dev: Recording) -> None:
    expected = [
        {"name": exchange["name"], "vhost": exchange["vhost"], "type": exchange["type"], "durable": exchange["durable"]}
        | {"auto_delete": False, "arguments": {}}
        for exchange in specs(dev, "Exchange")
    ]
    assert same_items(DEFINITIONS["exchanges"], expected)


def test_queues_match_custom_resources(dev: Recording) -> None:
    expected = [
        {"name": queue["name"], "vhost": queue["vhost"], "durable": queue["durable"]}
        | {"auto_delete": False, "arguments": {"x-queue-type": queue["type"]}}
        for queue in specs(dev, "Queue")
    ]
    assert same_items(DEFINITIONS["queues"], expected)


def test_bindings_match_custom_resources(dev: Recording) -> None:
    expected = [
        {key: binding[key] for key in ("vhost", "source", "destination")}
        | {
            "destination_type": binding["destinationType"],
            "routing_key": binding.get("routingKey", ""),
            "arguments": {},
        }
        for binding in specs(dev, "Binding")
    ]
    assert same_items(DEFINITIONS["bindings"], expected)


def test_policies_match_custom_resources(dev: Recording) -> None:
    expected = [
        {key: policy[key] for key in ("name", "vhost", "pattern", "definition")}
        | {"apply-to": policy["applyTo"], "priority": 0}
        for policy in specs(dev, "Policy")
    ]
    assert same_items(DEFINITIONS["policies"], expected)


def test_permissions_match_custom_resources(dev: Recording) -> None:
    expected = [
        {"user": permission["userReference"]["name"], "vhost": permission["vhost"], **permission["permissions"]}
        for permission in specs(dev, "Permission")
    ]
    permissions = [permission for permission in DEFINITIONS["permissions"] if permission["user"] != ADMINISTRATOR]
    assert same_items(permissions, expected)


def test_password_hash_matches_rabbitmq_example() -> None:
    salt = b"\x90\x8d\xc6\x0a"
    stored = base64.b64decode(hash_password("test12", salt))
    assert stored == salt + hashlib.sha256(salt + b"test12").digest()
    assert hash_password("test12", salt) == "kI3GCqW5JLMJa4iX1lo7X4D6XbYqlLgxIs30+P6tENUV2POR"


def test_user_without_password_cannot_log_in() -> None:
    hashes = {user["name"]: user["password_hash"] for user in DEFINITIONS["users"]}
    assert {name for name, value in hashes.items() if value} == {"scan-api", ADMINISTRATOR}
    assert {user["name"] for user in DEFINITIONS["users"] if user["tags"]} == {ADMINISTRATOR}


def test_command_reads_passwords_from_env_and_reports_missing_ones() -> None:
    environment = {password_variable("scan-api"): "open sesame"}
    command = [sys.executable, "-m", "app.definitions"]
    result = subprocess.run(command, cwd=ROOT, env=environment, capture_output=True, text=True, check=True)
    assert "open sesame" not in result.stdout
    users = {user["name"]: user["password_hash"] for user in json.loads(result.stdout)["users"]}
    assert ADMINISTRATOR not in users
    assert users["scan-api"]
    assert "scan-worker" in result.stderr
    assert "scan-api" not in result.stderr
