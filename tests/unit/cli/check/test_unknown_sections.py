"""Tests that `eco2 check` reports the sections that RabbitMQ's import would skip."""

import pytest

QUEUE = {"name": "jobs", "vhost": "/", "durable": True, "auto_delete": False, "arguments": {}}
FILE = {"vhosts": [{"name": "/"}], "queues": [QUEUE]}


@pytest.mark.parametrize(
    "name", ["binding", "Bindings", "bidnings", "exchange", "policy", "polices", "topic-permissions", "shovels"]
)
def test_misspelt_section_is_a_mistake(check, name: str) -> None:
    result = check(FILE | {name: [{"name": "a"}]})
    assert (result.code, result.findings) == (1, [f"mistake ignored-setting:{name}"])


@pytest.mark.parametrize("name", ["_bindings", "bindings2", "routes"])
def test_other_list_of_objects_is_an_advisory(check, name: str) -> None:
    assert check(FILE | {name: [{"name": "a"}]}).findings == [f"advisory ignored-setting:{name}"]


def test_comments_and_empty_sections_are_not_reported(check) -> None:
    assert check(FILE | {"binding": [], "comment": ["a"], "owner": {"team": "a"}, "vhost": "/"}).findings == []
