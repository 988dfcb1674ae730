"""Tests which removals of RabbitMQ's custom resources count as data loss."""

import pytest

from eco2._cli.preview.report import Section
from tests.common.cli.steps import report_of, step


def manifest(kind: str, **spec: object) -> dict:
    return {"kind": kind, "spec": {"vhost": "shop", "rabbitmqClusterReference": {"name": "mq"}, **spec}}


def loses_data(removed: dict, kept: dict, **options: object) -> bool:
    deletion = step("delete", f"rabbitmq.com/v1beta1:{removed['kind']}", removed, name="old", **options)
    creation = step("create", f"rabbitmq.com/v1beta1:{kept['kind']}", new=kept)
    return Section.DATA_LOSS in report_of(deletion, creation).entries


EVENTS = manifest("Exchange", name="events")
BINDING = manifest("Binding", source="events", destination="orders")
POLICY = manifest("Policy", name="limits")


@pytest.mark.parametrize(
    ("removed", "kept", "expected"),
    [
        (EVENTS, EVENTS, True),
        (EVENTS, BINDING, True),
        (BINDING, BINDING, True),
        (POLICY, POLICY, True),
        (EVENTS, manifest("Policy", name="limits", definition={"dead-letter-exchange": "events"}), True),
        (EVENTS, manifest("Exchange", name="all", arguments={"alternate-exchange": "events"}), True),
        (EVENTS, manifest("Binding", source="all", destination="events", destinationType="exchange"), True),
        (EVENTS, manifest("Binding", source="all", destination="events", destinationType="queue"), False),
        (EVENTS, manifest("Exchange", name="events", vhost="other"), False),
        (EVENTS, manifest("Exchange", name="events", rabbitmqClusterReference={"name": "other"}), False),
        (BINDING, manifest("Binding", source="events", destination="orders", routingKey="new"), False),
    ],
)
def test_removal_loses_data_if_the_object_is_still_needed(removed: dict, kept: dict, expected: bool) -> None:
    assert loses_data(removed, kept) == expected


def test_removal_is_harmless_if_retained_or_on_another_cluster() -> None:
    assert not loses_data(EVENTS, EVENTS, old_options={"retainOnDelete": True})
    assert not loses_data(EVENTS, EVENTS, provider="urn:pulumi:dev::shop::pulumi:providers:kubernetes::other::id")
