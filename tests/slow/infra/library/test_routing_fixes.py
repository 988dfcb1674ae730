"""Tests that the fixes of routing mistakes also work for ``Vhost.from_definitions`` and the policy pack."""

import json
from pathlib import Path

import pytest
from eco2 import Vhost

from infra.library.engine.errors import SettingsError
from tests.common.infra.vhost import own_broker
from tests.common.policies.pack import as_stack
from tests.common.policies.topologies import analyze
from tests.common.recording import record
from tests.common.routing_fixes import CASES, build, queue


def deploy(folder: Path, document: dict, *accept: str) -> list[str]:
    """Returns what the policy pack blocks."""
    file = folder / "definitions.json"
    file.write_text(json.dumps(document))
    tag = document.get("rabbit_version", "4.4.2")
    stack = record(lambda: Vhost.from_definitions("shop", file, broker=own_broker(tag), vhost="shop", accept=accept))
    return [line for line in analyze(as_stack(stack).resources, file="routing") if line.startswith("blocked")]


@pytest.mark.long
@pytest.mark.parametrize("name", CASES)
def test_fixed_file_is_deployed(tmp_path: Path, name: str) -> None:
    for text, fixed in CASES[name].fixes.items():
        assert deploy(tmp_path, fixed) == [], text


def test_policy_key_of_a_later_series_needs_an_upgrade_or_its_removal(tmp_path: Path) -> None:
    _, broken, fixes = CASES["keys of a later series"]
    with pytest.raises(SettingsError) as refusal:
        deploy(tmp_path, broken)
    assert str(refusal.value).endswith(f"Fix: {' '.join(fixes)}.")
    assert [deploy(tmp_path, fixed) for fixed in fixes.values()] == [[], []]


def test_exchange_that_a_client_declares_is_accepted_for_a_file(tmp_path: Path) -> None:
    document = build(queue(dead_letter_exchange="failures"))
    with pytest.raises(SettingsError, match=r"pass accept=\['missing-exchange:failures'\]") as refusal:
        deploy(tmp_path, document)
    assert "existing" not in str(refusal.value)
    assert deploy(tmp_path, document, "missing-exchange:failures") == []
