"""Planned changes, and how a report reads them."""

from dataclasses import replace
from typing import Any

from eco2._engine.events import Step
from infra.library.rabbitmq.definitions import any_of
from tests.common.cli.steps import step

DEPLOYMENT = "apps/v1:Deployment"
QUEUE = "rabbitmq.com/v1beta1:Queue"
PERMISSION = "rabbitmq.com/v1beta1:Permission"
CELERY_APP = "eco2:celery:CeleryApp"


def same(kind: str, inputs: dict[str, Any], name: str) -> Step:
    return step("same", kind, inputs, inputs, name)


def below(parent: str, *steps: Step) -> list[Step]:
    return [replace(child, urn=child.urn.replace("::shop::", f"::shop::{parent}$")) for child in steps]


def lenient_broker() -> Step:
    """Returns the broker of ``reading``. Its series keeps a user's connections when the permissions change."""
    return same("rabbitmq.com/v1beta1:RabbitmqCluster", {"spec": {"image": "rabbitmq:4.2.9"}}, "mq")


def reading(user: str, old: list[str] | None, new: list[str] | str) -> Step:
    spec = {"user": user, "rabbitmqClusterReference": {"name": "mq"}}
    old_inputs, new_inputs = (
        {"spec": {**spec, "permissions": {"read": names if isinstance(names, str) else any_of(names or [])}}}
        for names in (old, new)
    )
    return step("update" if old else "create", PERMISSION, old and old_inputs, new_inputs, user)
