"""Tests on random topologies that no message vanishes without a finding, also after following a printed fix.

tests/containers/test_routing_model.py checks on a broker that ``Fates`` knows every way to vanish.
"""

from itertools import pairwise
from random import Random

import pytest

from eco2._routing.series import NEWEST
from eco2._routing.vhost import VhostModel
from tests.containers.support.fates import Fates
from tests.containers.support.fixes import follow_fixes
from tests.containers.support.random_topologies import (
    LARGE,
    VALUES,
    drop_refused,
    generate_objects,
    generate_publications,
)


def follow_random_messages(seed: int) -> None:
    random = Random(seed)
    model = drop_refused(VhostModel(objects=generate_objects(random), series=(4, 3)))
    versions = list(map(Fates, follow_fixes(random, model)))
    for fates in versions:
        for publication in generate_publications(random, fates.model, 6):
            fates.require_findings(publication)
    for before, after in pairwise(versions):
        earlier = list_unreported_drops(before, before) | list_hidden_retentions(before.model)
        assert list_unreported_drops(after, before) <= earlier, f"seed {seed}"


def list_unreported_drops(fates: Fates, original: Fates) -> set[tuple[str, str]]:
    """Includes the intended drops: a fix must not turn a reported loss into one of them."""
    queues = (queue for name, queue in fates.model.queues.items() if name in original.model.queues)
    drops = (drop for queue in queues for drop in fates.list_drops(queue))
    return {(drop.way, drop.queues[0].name) for drop in drops if not fates.is_announced(drop)}


def list_hidden_retentions(model: VhostModel) -> set[tuple[str, str]]:
    """A queue's own retention applies again when a fix removes a policy's shorter TTL. The fix has not caused it."""
    return {
        ("expired", name)
        for name, queue in model.queues.items()
        if queue.arguments.get("x-message-ttl") == LARGE and model.settings[queue].get("message-ttl", LARGE) < LARGE
    }


@pytest.mark.parametrize("count", [60, pytest.param(3000, marks=pytest.mark.long)])
def test_rules_announce_every_possible_drop(count: int) -> None:
    for seed in range(count):
        follow_random_messages(seed)


def test_random_topologies_use_every_setting() -> None:
    """The generator chooses types and exchanges itself, and the test's broker has no plugins.

    The settings of RabbitMQ 4.4 affect no message, so only ``list_series_cases`` has them.
    """
    since_4_4 = ("member-placement-tag", "stream-initial-offset")
    unused = {key for key, setting in NEWEST.settings.items() if key not in VALUES and not setting.plugin}
    assert unused == {"queue-type", "alternate-exchange", "dead-letter-exchange", *since_4_4}
