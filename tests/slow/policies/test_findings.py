"""Tests on random topologies that no message vanishes without a finding."""

from dataclasses import replace
from random import Random

import pytest

from eco2._routing.keys import parse_key
from eco2._routing.refusals import find_missing_ends, find_refusals
from eco2._routing.router import Message
from eco2._routing.vhost import VhostModel
from tests.containers.journeys import Journey
from tests.containers.random_topologies import EXCHANGES, generate_headers, generate_key, generate_objects


def follow_random_messages(seed: int) -> None:
    random = Random(seed)
    model = VhostModel(objects=generate_objects(random), series=(4, 3))
    for find_problems in (find_refusals, find_missing_ends):
        refused = {problem.subject for problem in find_problems(model)}
        model = replace(model, objects=[item for item in model.objects if item not in refused])
    for exchange in ("", *EXCHANGES) * 4:
        journey = Journey(model, Message(exchange, parse_key(generate_key(random))), generate_headers(random))
        for arrival in journey.publish():
            journey.fail(arrival, "rejected")
            if "delivery-limit" in model.list_limits(arrival.queue):
                journey.fail(arrival, "delivery limit")


@pytest.mark.parametrize("count", [100, pytest.param(5000, marks=pytest.mark.long)])
def test_rules_announce_every_drop_that_the_router_predicts(count: int) -> None:
    """``Journey`` asserts this. tests/containers/test_routing_model.py does the same with a broker."""
    for seed in range(count):
        follow_random_messages(seed)
