"""Tests how highAvailability changes the other settings, and which stacks are advised to set it."""

import pulumi
import pytest

from infra.config import settings
from infra.config.services import Replicated
from tests.common.recording import record
from tests.common.stacks import STORES, stack_config


def load_settings(stack: str, **overlay: object) -> settings.Settings:
    found: list[settings.Settings] = []
    record(lambda: found.append(settings.load()), stack_config(stack, **overlay))
    return found[0]


def replicas(config: settings.Settings) -> dict[str, int]:
    return {name: group.replicas for name, group in vars(config).items() if isinstance(group, Replicated)}


def test_high_availability_sets_at_least_two_replicas() -> None:
    before = replicas(load_settings("dev", apiReplicas=5))
    assert 1 in before.values()
    assert replicas(load_settings("dev", apiReplicas=5, highAvailability=True)) == dict.fromkeys(before, 2) | {"api": 5}


@pytest.mark.parametrize(
    ("stack", "overlay", "expected"),
    [
        ("dev", {}, None),
        ("prod", {}, "a single pod of Redis and PostgreSQL, so"),
        ("prod", {"postgresHost": "db.example"}, "a single pod of Redis, so"),
        ("prod", STORES, None),
        ("prod", {"highAvailability": True}, None),
        ("dev", {"highAvailability": True}, "rabbitmqReplicas to 3"),
    ],
)
def test_single_points_of_failure_get_warning(
    stack: str, overlay: dict[str, object], expected: str | None, monkeypatch: pytest.MonkeyPatch
) -> None:
    warnings: list[str] = []
    monkeypatch.setattr(pulumi.log, "warn", warnings.append)
    load_settings(stack, apiServiceType="ClusterIP", **overlay)
    assert [expected in warning for warning in warnings] == ([True] if expected else [])
