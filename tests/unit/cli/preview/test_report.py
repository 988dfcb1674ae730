"""Tests how steps are classified and printed. tests/preview/test_comparison.py gets them from the real engine."""

from pathlib import Path
from typing import Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from eco2._base.errors import CliError
from eco2._cli.preview.comparison import summarize_preview
from eco2._cli.preview.differences import diff_values
from eco2._cli.preview.report import Section
from eco2._engine.events import Events
from eco2._engine.markers import SECRET, SPECIAL, UNKNOWN
from tests.common.cli.steps import report_of, step

POLICY = "networking.k8s.io/v1:NetworkPolicy"
DEPLOYMENT = "apps/v1:Deployment"
TEXTS = st.text("ab{}\n\r", max_size=4)
VALUES = st.recursive(
    TEXTS | st.integers(0, 2),
    lambda inner: st.lists(inner, max_size=3) | st.dictionaries(st.sampled_from(["name", "value"]), inner),
    max_leaves=6,
)


@settings(derandomize=True, deadline=None, database=None)
@given(VALUES, VALUES)
def test_values_have_printable_differences_exactly_if_they_differ(old: Any, new: Any) -> None:
    assert any([difference.format_lines() for difference in diff_values(old, new)]) == (old != new)


def test_inserted_list_item_is_one_difference() -> None:
    old = [{"name": "B", "value": "1"}, {"name": "C"}]
    [difference] = diff_values(old, [{"name": "A"}, *old], "env")
    assert difference.format_lines() == ['env: added {name: "A"}']


def test_long_values_show_the_part_that_differs() -> None:
    [difference] = diff_values("x" * 999 + "old", "x" * 999 + "new")
    assert 'old" -> ...x' in difference.format_lines()[0]


@pytest.mark.parametrize(("kind", "new"), [("Secret", "private-2"), ("ConfigMap", {SPECIAL: SECRET})])
def test_unmarked_and_newly_marked_secrets_stay_hidden(kind: str, new: Any) -> None:
    change = step("update", f"core/v1:{kind}", {"data": {"k": "private"}}, {"data": {"k": new}}, paths=("data.k",))
    text = report_of(change).text()
    assert "data.k: the secret value changes" in text
    assert "private" not in text


@pytest.mark.parametrize("is_retained", [False, True])
def test_deleted_queue_blocks_unless_it_is_retained(is_retained: bool) -> None:
    deletion = step("delete", "rabbitmq.com/v1beta1:Queue", {}, old_options={"retainOnDelete": is_retained})
    assert report_of(deletion).is_blocked != is_retained


def test_removed_protection_needs_a_review() -> None:
    same = step("same", DEPLOYMENT, {}, {}, old_options={"protect": True}, new_options={"protect": False})
    assert report_of(same).entries == {Section.SAFEGUARDS: {"turn off the option protect": ["Deployment shop/x"]}}


def test_value_that_is_unknown_on_both_sides_is_no_change() -> None:
    assert not report_of(step("replace", DEPLOYMENT, {"spec": UNKNOWN}, {"spec": f"s3://{UNKNOWN}"})).entries


def test_drift_shows_the_live_value() -> None:
    declared = {"spec": {"replicas": 2}}
    live = {"spec": {"replicas": 5}}
    update = step("update", DEPLOYMENT, declared, declared, live=live, paths=("spec.replicas",))
    assert "spec.replicas: 5 -> 2" in report_of(update).text()


def test_deleting_the_last_network_policy_opens_all_traffic() -> None:
    deny = {"spec": {"podSelector": {}, "policyTypes": ["Ingress"]}}
    steps = step("delete", POLICY, deny), step("same", DEPLOYMENT, {}, {})
    assert "allows all ingress of all pods" in report_of(*steps).text()
    assert Section.ACCESS not in report_of(*steps, step("same", POLICY, deny, deny, "other")).entries


def test_role_lists_only_its_new_permissions() -> None:
    old, new = ({"rules": [{"resources": ["secrets"], "verbs": verbs}]} for verbs in (["get"], ["get", "list"]))
    report = report_of(step("update", "rbac.authorization.k8s.io/v1:Role", old, new))
    assert report.entries[Section.ACCESS] == {"update Role shop/x": ["allows list on secrets"]}


def test_control_characters_in_names_are_escaped() -> None:
    assert r"shop/a\nOK\x1b[2J" in report_of(step("create", DEPLOYMENT, new={}, name="a\nOK\x1b[2J")).text()


def test_unfinished_event_log_never_passes(tmp_path: Path) -> None:
    log = tmp_path / "events.json"
    log.write_text('{"preludeEvent": {}}\n')
    assert summarize_preview(Events.read(log)).is_blocked
    log.write_text('{"preludeEv')
    with pytest.raises(CliError, match="cannot read"):
        summarize_preview(Events.read(log))
