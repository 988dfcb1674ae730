"""A renamed component chooses its objects' name from its aliases and the stack's state."""

from typing import Any

import grpc
import pulumi
import pytest

from infra.library import _renames, _state
from tests.unit.conftest import record

TYPE = "eco2:redis:Installation"
RENAMED = pulumi.ResourceOptions(aliases=[pulumi.Alias(name="first"), pulumi.Alias(name="second")])


def child(name: str, component: str = TYPE) -> str:
    return f"urn:pulumi:dev::shop::{component}$eco2:network:Network::{name}"


@pytest.fixture(autouse=True)
def _engine(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(_renames, "has_engine", lambda: True)


@pytest.mark.parametrize(
    ("urns", "expected"),
    [
        pytest.param([], "first", id="new stack"),
        pytest.param([f"urn:pulumi:dev::shop::{TYPE}::third", child("first")], "first", id="objects kept their name"),
        pytest.param([child("third")], "third", id="objects were renamed"),
        pytest.param([child("second")], "second", id="objects were renamed once"),
        pytest.param([child("third", "eco2:celery:CeleryApp")], "first", id="other type"),
        pytest.param([child("first", f"acme:index:Team${TYPE}"), child("third")], "third", id="other parent"),
        pytest.param([child("third", f"acme:index:Team${TYPE}")], "third", id="moved"),
    ],
)
def test_state_decides_the_name(urns: list[str], expected: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(_renames, "_list_deployed_urns", lambda: urns)
    assert _renames.choose_object_name(TYPE, "third", RENAMED) == expected


@pytest.mark.parametrize(
    "alias", [pulumi.Alias(parent=None), pulumi.Alias(name="My_Cache"), pulumi.Alias(name="cache")]
)
def test_alias_without_another_valid_name_reads_no_state(alias: pulumi.Alias, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delattr(_renames, "_list_deployed_urns")
    assert _renames.choose_object_name(TYPE, "cache", pulumi.ResourceOptions(aliases=[alias])) == "cache"


def test_unreadable_state_gets_a_warning_with_the_remedy(monkeypatch: pytest.MonkeyPatch) -> None:
    class Unavailable(grpc.RpcError):
        def details(self) -> str:
            return "no backend"

    def fail(*_: Any) -> None:
        raise Unavailable

    warnings: list[str] = []
    monkeypatch.setattr(_state, "_read_resources", fail)
    monkeypatch.setattr(pulumi.log, "warn", warnings.append)
    record(lambda: pulumi.export("name", _renames.choose_object_name(TYPE, "third", RENAMED)))
    [warning] = warnings
    assert "its objects have the name first" in warning
    assert "put pulumi.Alias(name='third') first" in warning
