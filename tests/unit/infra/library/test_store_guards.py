"""Tests that a preview refuses the changes that would replace the volume of Redis or PostgreSQL."""

from dataclasses import replace

import pytest
from eco2 import PostgreSQL, Redis

from infra.library.engine.errors import SettingsError
from tests.common.infra.rabbitmq import preview
from tests.common.stacks import PINNED

DEPLOYED = {"cluster": PINNED, "storage": "8Gi"}


def declare_redis(**changes) -> Redis:
    return Redis("cache", create_namespace=False, **DEPLOYED | changes)


def declare_postgres(**changes) -> PostgreSQL:
    return PostgreSQL("db", **DEPLOYED | changes)


@pytest.mark.parametrize(
    ("declare", "changes", "message"),
    [
        (declare_redis, {"storage": "4Gi"}, "a volume cannot shrink"),
        (declare_redis, {"cluster": replace(PINNED, storage_class="io2")}, "a volume keeps its class"),
        (declare_postgres, {"storage": "4Gi"}, "a volume cannot shrink"),
        (declare_postgres, {"cluster": replace(PINNED, storage_class="io2")}, "a volume keeps its class"),
    ],
)
def test_destructive_volume_change_is_refused(declare, changes, message) -> None:
    with pytest.raises(SettingsError, match=message):
        preview(declare, **changes)


def test_larger_volume_does_not_replace_the_statefulset() -> None:
    [servers] = preview(declare_redis, storage="16Gi").of_kind("StatefulSet")
    assert "spec.volumeClaimTemplates[0].spec" in servers.keeps
