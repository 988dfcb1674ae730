"""tests/preview/test_released_states.py tests renames with a real state."""

from unittest.mock import Mock

import grpc
import pulumi
import pytest

from infra.library.engine import renames
from infra.library.engine.errors import SettingsError


def test_renamed_component_is_refused_if_the_state_is_unreadable(monkeypatch):
    error = grpc.RpcError()
    error.details = lambda: "timeout"
    monkeypatch.setattr(renames, "has_engine", lambda: True)
    monkeypatch.setattr(renames, "read_initial_state", Mock(side_effect=error))
    assert renames.choose_object_name("eco2:Store", "new", None) == "new"
    renamed = pulumi.ResourceOptions(aliases=[pulumi.Alias(name="old")])
    with pytest.raises(SettingsError, match=r"have the name old or new.*timeout"):
        renames.choose_object_name("eco2:Store", "new", renamed)
