"""Tests the readers of `eco2 check` with generated input."""

import json

import pytest
import yaml
from hypothesis import given
from hypothesis import strategies as st

from eco2._cli.check.yaml_file import parse_yaml
from eco2._routing.json_file import parse_json
from tests.common.cli.check import check as check
from tests.common.cli.samples import TEXTS, seeded
from tests.common.clients import ROOT
from tests.common.documents import replace_one_value

DATA = ROOT / "tests" / "data"
MANIFESTS = list(filter(None, yaml.safe_load_all((DATA / "topology.yaml").read_text())))
SAMPLES = {
    "definitions": json.loads((DATA / "definitions.json").read_bytes()),
    "manifests": {"kind": "List", "items": MANIFESTS},
}
VALUES = st.recursive(
    st.none() | st.booleans() | st.integers() | TEXTS,
    lambda inner: st.lists(inner, max_size=2) | st.dictionaries(TEXTS, inner, max_size=2),
    max_leaves=5,
)


@seeded
@given(st.lists(VALUES, max_size=4))
def test_json_object_knows_its_line(values: list) -> None:
    rows = (json.dumps({"value": value}) for value in values)
    root = parse_json('{"items": [\n' + ",\n".join(rows) + "]}", "file")
    found = [(entry.position.line, entry.fields["value"]) for entry in root.list_entries("items")]
    assert found == list(enumerate(values, start=2))


def test_json_may_repeat_a_comment_key() -> None:
    assert parse_json('{"_comment": "a", "_comment": "b"}', "file").fields == {"_comment": "b"}


@seeded
@given(VALUES)
def test_yaml_round_trips(value) -> None:
    document = {"value": value, "alias": value}
    assert parse_yaml(yaml.safe_dump(document), "file").values == [document]


def test_yaml_has_only_json_types() -> None:
    text = "{a: 1e+06, b: '1e+06', c: 2026-01-01, 1: 1:30, d: !Ref x, <<: {a: 0, e: yes}}"
    [entry] = parse_yaml(text, "file").entries
    assert entry.fields == {"a": 1_000_000, "b": "1e+06", "c": "2026-01-01", "1": "1:30", "d": "x", "e": True}


@pytest.mark.parametrize("sample", SAMPLES)
@seeded
@given(st.data())
def test_any_changed_value_is_checked_or_refused(check, sample: str, data) -> None:
    result = check(data.draw(replace_one_value(SAMPLES[sample])), "--diagram")
    assert result.err.splitlines()[-1].startswith("error: <stdin>" if result.code == 2 else "Found")
