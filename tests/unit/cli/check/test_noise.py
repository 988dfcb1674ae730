"""Tests that `eco2 check` says little about what clients and shovels declare."""

import pytest

VHOST = {"vhost": "/"}
FILE = {"rabbitmq_version": "4.2.5", "vhosts": [{"name": "/"}]}
DECLARED = VHOST | {"durable": True, "auto_delete": False, "arguments": {}}
OUT = DECLARED | {"name": "out", "type": "topic"}
ENDS = {"src-uri": "amqp://", "src-exchange": "out", "src-exchange-key": "#", "dest-uri": "amqp://", "dest-queue": "a"}
SHOVEL = {"parameters": [VHOST | {"component": "shovel", "name": "out", "value": ENDS}]}


def list_routes(findings: list[str]) -> list[str]:
    return [finding for finding in findings if "no-route" in finding]


@pytest.mark.parametrize("target", ["all", "queues", "exchanges"])
def test_file_with_only_policies_has_no_finding(check, target: str) -> None:
    definition = {"alternate-exchange": "rest"} if target == "exchanges" else {"dead-letter-exchange": "dlx"}
    policy = VHOST | {"name": "a", "pattern": "^shop", "apply-to": target, "priority": 0, "definition": definition}
    assert check(FILE | {"policies": [policy]}).findings == []


def test_exchange_that_a_shovel_reads_needs_no_binding(check) -> None:
    assert list_routes(check(FILE | {"exchanges": [OUT]}).findings) == ["advisory no-route:out"]
    assert list_routes(check(FILE | {"exchanges": [OUT]} | SHOVEL).findings) == []


def test_dead_letters_that_only_a_shovel_reads_are_an_advisory(check) -> None:
    jobs = DECLARED | {"name": "jobs", "arguments": {"x-dead-letter-exchange": "out"}}
    result = check(FILE | {"exchanges": [OUT], "queues": [jobs]} | SHOVEL)
    assert list_routes(result.findings) == ["advisory no-route:jobs"]


def test_bindings_of_many_exclusive_queues_are_one_advisory(check) -> None:
    binding = VHOST | {"source": "out", "destination_type": "queue", "routing_key": "#", "arguments": {}}
    bindings = [binding | {"destination": f"client-{number}"} for number in range(500)]
    result = check(FILE | {"exchanges": [OUT], "bindings": bindings})
    assert result.findings == ["advisory missing-queue:client-0"]
    assert "496 more" in result.out
