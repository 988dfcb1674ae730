"""Defines the configurations of the lab that cluster tests run on."""

import pytest

PROFILES = {"dev": ("--stack=dev",), "prod": ("--stack=prod",), "ha": ("--stack=prod", "--high-availability")}
"""The pytest options that select each profile."""


def profiles_of(item: pytest.Item) -> list[str]:
    """Returns the profiles that a test's markers request."""
    if item.get_closest_marker("high_availability"):
        return ["ha"]
    if item.get_closest_marker("every_stack"):
        return ["dev", "prod"]
    return ["prod" if item.get_closest_marker("prod") else "dev"]
