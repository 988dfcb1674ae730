"""Tests that the policies evaluate address ranges by their union."""

import random
from ipaddress import ip_network

import pytest

from policies.addresses import covers_internet

OFFICE = "203.0.113.0/24"


@pytest.mark.parametrize(
    ("whole", "is_anybody"),
    [("0.0.0.0/0", True), ("128.0.0.0/1", True), ("2000::/3", True), ("10.0.0.0/8", False), ("fc00::/7", False)],
)
def test_cidrs_are_judged_by_their_union(whole: str, is_anybody: bool) -> None:
    rng = random.Random(whole)
    for cuts in (0, 1, 2, 3, 5, 10, 20, 39):
        parts = [ip_network(whole)]
        for _ in range(cuts):
            parts += parts.pop(rng.randrange(len(parts))).subnets()
        ranges = (OFFICE, *map(str, parts * rng.randint(1, 40)))
        assert covers_internet(ranges) == is_anybody, ranges
