"""Defines the configurations of the lab that cluster tests run on."""

import pytest

from eco2._base.paths import TOPOLOGY_OPERATOR_NEXT
from infra.library.kubernetes.default_manifests import NEWEST_TOPOLOGY_OPERATOR

PROFILES = {"dev": ("--stack=dev",), "prod": ("--stack=prod",), "ha": ("--stack=prod", "--high-availability")}
"""The pytest options that select each profile."""

SETUP_OPERATOR = {"topologyOperatorImage": TOPOLOGY_OPERATOR_NEXT, "topologyOperatorVersion": NEWEST_TOPOLOGY_OPERATOR}
"""The settings of the topology operator that `eco2 setup` chooses."""
PROD_OPTIONS = ("--stack=prod", *(f"--set={key}={value}" for key, value in SETUP_OPERATOR.items()))
"""The options of `eco2 lab up` that keep prod on that operator."""


def profiles_of(item: pytest.Item) -> list[str]:
    """Returns the profiles that a test's markers request."""
    if item.get_closest_marker("high_availability"):
        return ["ha"]
    if item.get_closest_marker("every_stack"):
        return ["dev", "prod"]
    return ["prod" if item.get_closest_marker("prod") else "dev"]
