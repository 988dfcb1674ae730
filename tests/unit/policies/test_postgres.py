"""Tests the rules on CloudNativePG clusters that our own component would never declare."""

from typing import Any

import pytest

from policies.resources import Resource
from policies.rules.data import FORM
from tests.common.policies.pack import Case, kubernetes, make_resource, messages


def database(instances: int, awaited: int = 0, **spec: Any) -> Resource:
    synchronous = {"postgresql": {"synchronous": {"number": awaited}}} if awaited else {}
    return kubernetes("Cluster", "db", {"instances": instances, **synchronous, **spec})


CASES = [
    Case("require-store-replicas", (database(3, 1),), (database(1),), "instances is 1, wanted 3", {"least": 3}),
    Case("require-synchronous-standby", (database(1), database(3, 1)), (database(3),), "a failover loses commits"),
    Case("require-synchronous-standby", (database(4, 2),), (database(3, 2),), "spec.instances is 3, wanted 4"),
    Case(
        "spread-replicas",
        (database(1), database(3, affinity={"podAntiAffinityType": "required"})),
        (database(3, affinity={"podAntiAffinityType": "preferred"}),),
        "podAntiAffinityType",
    ),
    Case(
        "require-disruption-budgets", (database(3),), (database(3, enablePDB=False),), "without a PodDisruptionBudget"
    ),
    Case(
        "forbid-latest-images",
        (database(1, imageName="postgres:17"),),
        (database(1, imageName="postgres"),),
        "spec.imageName",
    ),
]


@pytest.mark.parametrize("case", CASES, ids=str)
def test_postgres_rules_block_only_violations(case: Case) -> None:
    case.check()


def test_other_cluster_kinds_are_not_treated_as_postgres() -> None:
    other = make_resource("kubernetes:cluster.x-k8s.io/v1beta1:Cluster", "edge", {"spec": {"instances": 3}})
    assert not messages("require-synchronous-standby", other)
    assert not messages("protect-data", other)


@pytest.mark.parametrize(("form", "needs_protection"), [("forward", False), ("back", True)])
def test_single_postgres_may_be_unprotected_only_while_its_data_move(form: str, needs_protection: bool) -> None:
    namespace = kubernetes("Namespace", "scan", {}, annotations={FORM: form}, protected=True)
    assert bool(messages("protect-data", namespace, kubernetes("StatefulSet", "postgres", {}))) == needs_protection
