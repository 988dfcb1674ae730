import json

import pytest

from eco2._base.errors import CliError
from eco2._cli.render.plan import find_unknown_paths, parse_plan, read_preview_errors
from eco2._engine.markers import UNKNOWN
from tests.common.recording import SECRET, SPECIAL

PLANNED = {
    "goal": {
        "type": "kubernetes:core/v1:Service",
        "parent": "urn::stack",
        "dependencies": ["urn::b"],
        "propertyDependencies": {"spec": ["urn::c"], "metadata": None},
        "protect": True,
        "inputDiff": {
            "adds": {
                "apiVersion": "v1",
                "kind": "Service",
                "metadata": {"name": "a", "namespace": "n"},
                "spec": {"token": {SPECIAL: SECRET, "plaintext": '{"a": ["b"]}'}},
            }
        },
    },
}


def test_plan_includes_property_dependencies() -> None:
    (resource,) = parse_plan(json.dumps({"resourcePlans": {"urn::a": PLANNED}}))
    assert resource.needs == {"urn::b", "urn::c"}
    assert (resource.title, resource.protected, resource.parent) == ("Service n/a", True, "urn::stack")


def test_plan_secrets_are_unwrapped() -> None:
    (resource,) = parse_plan(json.dumps({"resourcePlans": {"urn::a": PLANNED}}))
    assert resource.inputs["spec"] == {"token": {"a": ["b"]}}


def test_unknown_annotation_is_omitted() -> None:
    template = {"metadata": {"annotations": {"eco2.dev/credentials": UNKNOWN}, "labels": {"a": "b"}}}
    planned = {"goal": {"type": "kubernetes:apps/v1:Deployment", "inputDiff": {"adds": {"spec": template}}}}
    (resource,) = parse_plan(json.dumps({"resourcePlans": {"urn::a": planned}}))
    assert resource.inputs["spec"] == {"metadata": {"labels": {"a": "b"}}}


def test_invalid_plan_error_shows_output() -> None:
    with pytest.raises(CliError, match="error: no stack"):
        parse_plan("error: no stack")


def test_preview_errors_come_from_diagnostics() -> None:
    output = {
        "diagnostics": [
            {"severity": "warning", "message": "old"},
            {"severity": "error", "message": "error: no image\n"},
        ]
    }
    assert read_preview_errors(json.dumps(output)) == "no image"
    assert read_preview_errors("panic") == ""


def test_unknown_values_are_found_in_lists_and_within_texts() -> None:
    inputs = {"a": [{"b": UNKNOWN}, "x"], "c": f"http://{UNKNOWN}/", "d": 1}
    assert list(find_unknown_paths(inputs)) == [("a", 0, "b"), ("c",)]
