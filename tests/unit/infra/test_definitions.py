"""Tests that RabbitMQ's definitions file matches the topology operator's custom resources one to one."""

import base64
import hashlib
import json
import subprocess
import sys
from typing import Any

from app.definitions import ADMINISTRATOR, definitions, password_hash, password_variable
from tests.unit.conftest import ROOT, Recording

DEFINED = definitions({"scan-api": "open sesame", ADMINISTRATOR: "secret"})


def declared(stack: Recording, kind: str) -> list[dict[str, Any]]:
    return [made.spec for made in stack.of_kind(kind)]


def same(found: list[Any], wanted: list[Any]) -> bool:
    def as_set(items: list[Any]) -> list[str]:
        return sorted(json.dumps(item, sort_keys=True) for item in items)

    return bool(found) and as_set(found) == as_set(wanted)


def test_the_vhost_is_the_same(dev: Recording) -> None:
    [vhost] = declared(dev, "Vhost")
    assert DEFINED["vhosts"] == [{"name": vhost["name"], "default_queue_type": vhost["defaultQueueType"]}]


def test_every_exchange_is_the_same(dev: Recording) -> None:
    wanted = [
        {"name": one["name"], "vhost": one["vhost"], "type": one["type"], "durable": one["durable"]}
        | {"auto_delete": False, "arguments": {}}
        for one in declared(dev, "Exchange")
    ]
    assert same(DEFINED["exchanges"], wanted)


def test_every_queue_is_the_same(dev: Recording) -> None:
    wanted = [
        {"name": one["name"], "vhost": one["vhost"], "durable": one["durable"]}
        | {"auto_delete": False, "arguments": {"x-queue-type": one["type"]}}
        for one in declared(dev, "Queue")
    ]
    assert same(DEFINED["queues"], wanted)


def test_every_binding_is_the_same(dev: Recording) -> None:
    wanted = [
        {key: one[key] for key in ("vhost", "source", "destination")}
        | {"destination_type": one["destinationType"], "routing_key": one.get("routingKey", ""), "arguments": {}}
        for one in declared(dev, "Binding")
    ]
    assert same(DEFINED["bindings"], wanted)


def test_every_policy_is_the_same(dev: Recording) -> None:
    wanted = [
        {key: one[key] for key in ("name", "vhost", "pattern", "definition")}
        | {"apply-to": one["applyTo"], "priority": 0}
        for one in declared(dev, "Policy")
    ]
    assert same(DEFINED["policies"], wanted)


def test_every_service_has_the_same_rights(dev: Recording) -> None:
    wanted = [
        {"user": one["userReference"]["name"], "vhost": one["vhost"], **one["permissions"]}
        for one in declared(dev, "Permission")
    ]
    own = [one for one in DEFINED["permissions"] if one["user"] != ADMINISTRATOR]
    assert same(own, wanted)


def test_a_password_is_stored_as_rabbitmq_documents_it() -> None:
    salt = b"\x90\x8d\xc6\x0a"
    stored = base64.b64decode(password_hash("test12", salt))
    assert stored == salt + hashlib.sha256(salt + b"test12").digest()
    assert password_hash("test12", salt) == "kI3GCqW5JLMJa4iX1lo7X4D6XbYqlLgxIs30+P6tENUV2POR"


def test_only_who_has_a_password_can_log_in() -> None:
    hashes = {user["name"]: user["password_hash"] for user in DEFINED["users"]}
    assert {name for name, value in hashes.items() if value} == {"scan-api", ADMINISTRATOR}
    assert {user["name"] for user in DEFINED["users"] if user["tags"]} == {ADMINISTRATOR}


def test_the_command_takes_passwords_from_the_environment_and_tells_who_has_none() -> None:
    environment = {password_variable("scan-api"): "open sesame"}
    command = [sys.executable, "-m", "app.definitions"]
    done = subprocess.run(command, cwd=ROOT, env=environment, capture_output=True, text=True, check=True)
    assert "open sesame" not in done.stdout
    users = {user["name"]: user["password_hash"] for user in json.loads(done.stdout)["users"]}
    assert ADMINISTRATOR not in users
    assert users["scan-api"]
    assert "scan-worker" in done.stderr
    assert "scan-api" not in done.stderr
