"""Tests the model's findings: each cause is reported once, and no message vanishes unannounced."""

from dataclasses import replace

import pytest

from eco2._routing.objects import Binding, Declared, Exchange, Policy, Queue
from eco2._routing.traffic import Traffic
from eco2._routing.vhost import VhostModel
from tests.common.policies.findings import EVENTS, check, delay, queue


def subscriber(name: str) -> list[Declared]:
    return queue(name, "events", "paid", dead_letter_exchange="", dead_letter_routing_key=f"{name}.retry")


BILLS = [EVENTS, *queue("bills", "events", "paid")]
MAIL = queue("mail", "events", "paid")
DLX = [Exchange(name="mail.dlx"), *queue("mail.dlq", "mail.dlx", "mail")]
SHARED_RETRY = queue("wait", "amq.fanout", message_ttl=5000, dead_letter_exchange="events")
COPIED = "advisory copied-retry: a retry of mail returns through"
FINDINGS = {
    "advisory default-delivery-limit: the quorum queue jobs": queue("jobs", queue_type="quorum"),
    "each look at a dead letter": [
        *queue("jobs", dead_letter_exchange="amq.fanout"),
        *queue("failed", "amq.fanout", queue_type="quorum"),
    ],
    "advisory dropped-at-limit": queue("jobs", message_ttl=1000, max_length=5, overflow="drop-head"),
    "advisory transient-queue": [Queue(name="jobs", durable=False)],
    f"{COPIED} mail.retry and events, and a copy goes to bills": [*BILLS, *subscriber("mail"), *delay("mail.retry")],
    f"{COPIED} mail.later": [*BILLS, *MAIL, *delay("mail.later")],
    f"{COPIED} retry-mail": [*BILLS, *MAIL, *delay("retry-mail")],
    f"{COPIED} wait": [*BILLS, *queue("mail", "events", "*", dead_letter_exchange="amq.fanout"), *SHARED_RETRY],
    "advisory unused-dead-letter-route: mail.dlx leads to mail.dlq": [*DLX, *queue("mail")],
    "advisory unused-dead-letter-route: billsDLQ is bound": [
        *DLX,
        *queue("mail", dead_letter_exchange="mail.dlx"),
        *queue("billsDLQ", "mail.dlx", "bills"),
    ],
    "certain missing-exchange": [*DLX, *queue("mail", dead_letter_exchange="mail.dxl")],
    "certain missing-queue": [DLX[0], DLX[2], *queue("mail", dead_letter_exchange="mail.dlx")],
    "its headers can send it on through jobs": [
        Exchange(name="sort", type="headers", arguments={"alternate-exchange": "amq.fanout"}),
        Binding(source="sort", destination="jobs", arguments={"kind": "job"}),
        *queue("jobs", dead_letter_exchange="sort"),
        *queue("rest", "amq.fanout"),
    ],
    "advisory rejection-loop": [
        *queue("a", dead_letter_exchange="", dead_letter_routing_key="b"),
        *queue("b", dead_letter_exchange="", dead_letter_routing_key="a"),
    ],
    "matches no binding. The same applies to b, c, d and 3 more": [
        Exchange(name="dlx"),
        *(part for name in "abcdefg" for part in queue(name, dead_letter_exchange="dlx")),
    ],
    "a copy goes to s1, s2, s3 and 46 more. The same applies to s1, s2, s3 and 46 more": [
        EVENTS,
        *(part for number in range(50) for part in (*subscriber(f"s{number}"), *delay(f"s{number}.retry"))),
    ],
    "ignores the whole policy all. The same applies to b": [
        *queue("a"),
        *queue("b"),
        Policy(name="all", pattern="", apply_to="queues", definition={"delivery-limit": 5}),
    ],
}
SOUND = {
    "retry by name": [*BILLS, *subscriber("mail"), *delay("mail.retry", "", "mail")],
    "scheduled broadcast": [*BILLS, *MAIL, *delay("in-a-minute")],
    "shared retry queue with separate keys": [
        *BILLS,
        *queue("mail", "events", "sent", dead_letter_exchange="amq.fanout"),
        *SHARED_RETRY,
    ],
    "retry to one of several queues": [replace(EVENTS, type="x-random"), *BILLS[1:], *MAIL, *delay("retry")],
    "length with drop-head": queue("latest", max_length=5, overflow="drop-head"),
    "name that only contains dead": [Exchange(name="deadlines"), *queue("deadlines", "deadlines")],
}


@pytest.mark.parametrize("says", FINDINGS)
def test_one_cause_is_one_finding(says: str) -> None:
    found = check(*FINDINGS[says])
    assert [says in line for line in found] == [True], found


@pytest.mark.parametrize("design", SOUND)
def test_sound_design_has_no_finding(design: str) -> None:
    assert check(*SOUND[design]) == []


def test_different_missing_names_are_separate_findings() -> None:
    assert len(check(*(Binding(source="amq.topic", destination=name) for name in "abc"))) == 3


def test_temporary_subscriber_is_not_taken_for_a_dead_letter_queue() -> None:
    found = check(EVENTS, *subscriber("mail"), *delay("mail.retry"), *queue("tap", "events", "#", expires=1000))
    assert {line.split()[0] for line in found} == {"advisory"}


def test_search_of_overlaps_is_bounded_and_says_so() -> None:
    keys = [pattern.format(number) for number in range(70) for pattern in ("a{}.#", "*.b{}.*", "#.c{}")]
    work = [part for key in keys for part in queue(key, "events", key, dead_letter_exchange="amq.fanout")]
    objects = [EVENTS, *SHARED_RETRY, *work, *queue("lost", "amq.direct", "x", dead_letter_exchange="amq.fanout")]
    assert sum(map(len, Traffic(VhostModel(objects=objects)).receivers.values())) < len(keys) ** 2 / 8
    causes = [line.partition(":")[0] for line in check(*objects)]
    assert causes == ["certain no-route", "advisory not-checked", "advisory copied-retry"]
