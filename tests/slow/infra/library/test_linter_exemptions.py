"""Tests that the checkers' exceptions name objects that a stack really has."""

from infra.library.kubernetes.exceptions import EXEMPT
from tests.common.infra import variants
from tests.common.stacks import run_stack


def test_exemptions_annotate_only_their_objects() -> None:
    built = run_stack("prod", **variants.HIGH_AVAILABILITY_WITH_EXTRAS)
    annotated_objects = {
        (resource.type.rpartition(":")[2], resource.metadata.get("namespace", ""), resource.metadata["name"])
        for resource in built.resources
        if resource.type.startswith("kubernetes:")
        if {"kube-score/ignore", "checkov.io/skip1"} & resource.metadata.get("annotations", {}).keys()
    }
    assert annotated_objects == {(row.kind, row.namespace, row.name) for row in EXEMPT}
