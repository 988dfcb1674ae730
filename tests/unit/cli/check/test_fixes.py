"""Follows each alternative of each printed fix. tests/containers/test_definitions_loader.py loads the results."""

import json

import pytest

from tests.common.routing_fixes import CASES, PLAIN, build, queue


@pytest.mark.parametrize("name", CASES)
def test_each_alternative_of_a_fix_removes_the_finding(check, name: str) -> None:
    def list_fixes(document: dict) -> set[str]:
        findings = json.loads(check(document, "--format=json").out)["findings"]
        return {finding["fix"] for finding in findings if finding["cause"] == cause.id}

    cause, broken, fixes = CASES[name]
    assert list_fixes(broken) == {" ".join(fixes)}
    for text, fixed in fixes.items():
        assert (check(fixed).code, list_fixes(fixed)) == (0, set()), text


def test_permitted_feature_must_also_be_accepted(check) -> None:
    transient = build(queue(durable=False))
    assert "Fix: Stop using the feature, or permit it and accept this finding." in check(transient).out
    assert check(transient, "--accept=deprecated-feature:work").code == check(PLAIN).code == 0
