"""Tests that the policies and the program both evaluate address ranges by their union."""

import random
from ipaddress import ip_network

import pytest

from infra.config.network import _admit_anybody
from policies.addresses import admit_anybody

OFFICE = "203.0.113.0/24"


@pytest.mark.parametrize(
    ("whole", "is_anybody"),
    [("0.0.0.0/0", True), ("128.0.0.0/1", True), ("2000::/3", True), ("10.0.0.0/8", False), ("fc00::/7", False)],
)
def test_a_range_is_judged_the_same_however_it_is_cut_up_and_repeated(whole: str, is_anybody: bool) -> None:
    chance = random.Random(whole)
    for cuts in (0, 1, 2, 3, 5, 10, 20, 39):
        parts = [ip_network(whole)]
        for _ in range(cuts):
            parts += parts.pop(chance.randrange(len(parts))).subnets()
        ranges = (OFFICE, *map(str, parts * chance.randint(1, 40)))
        assert admit_anybody(ranges) == _admit_anybody(ranges) == is_anybody, ranges
