"""Tests how a worker's slots are shared among users and receivers."""

from collections.abc import Callable
from contextlib import ExitStack, suppress

import pytest

from app.settings import WebhookWorkerSettings
from app.webhooks.slots import SHORT_WAITS_MAX, NoSlot, Slots
from tests.common.app.fakes import Clock

SLOTS = WebhookWorkerSettings.model_fields["worker_concurrency"].default
Caller = Callable[[int], tuple[str, str]]


def occupy_slots(calls: ExitStack, slots: Slots, caller: Caller, count: int = 300) -> int:
    """Starts ``count`` calls that never finish, and returns how many got a slot."""
    taken = 0
    for number in range(count):
        with suppress(NoSlot):
            calls.enter_context(slots.acquire(*caller(number)))
            taken += 1
    return taken


@pytest.mark.parametrize(
    ("caller", "most"),
    [
        pytest.param(lambda _: ("a", "slow"), 27, id="one user, one receiver"),
        pytest.param(lambda number: ("a", f"slow-{number}"), 40, id="one user, many receivers"),
        pytest.param(lambda number: (f"a-{number}", "slow"), 40, id="many users, one receiver"),
    ],
)
def test_slow_calls_leave_slots_for_others(caller: Caller, most: int) -> None:
    slots = Slots(SLOTS)
    for _ in range(2):
        with ExitStack() as calls:
            assert occupy_slots(calls, slots, caller) == most
            assert occupy_slots(calls, slots, lambda _: ("b", "quick"), 10) == 10


@pytest.mark.parametrize("other", [("a", "quick"), ("b", "slow")])
def test_slow_receiver_does_not_starve_same_user_or_host(other: tuple[str, str]) -> None:
    slots = Slots(SLOTS)
    with ExitStack() as calls:
        occupy_slots(calls, slots, lambda _: ("a", "slow"))
        assert occupy_slots(calls, slots, lambda _: other, 5) == 5


def test_twenty_users_with_slow_receivers_leave_a_slot_for_another() -> None:
    slots = Slots(SLOTS)
    with ExitStack() as calls:
        assert occupy_slots(calls, slots, lambda number: (f"a-{number // 100}", f"slow-{number}"), 2000) < SLOTS
        assert occupy_slots(calls, slots, lambda _: ("b", "quick"), 1) == 1


def test_failed_call_releases_slot() -> None:
    slots = Slots(1)
    for _ in range(2):
        with pytest.raises(ZeroDivisionError), slots.acquire("a", "host"):
            raise ZeroDivisionError


def test_slot_wait_grows_with_backlog(clock: Clock) -> None:
    slots = Slots(SLOTS, clock)

    def wait_seconds(user: str) -> float:
        with pytest.raises(NoSlot) as full, slots.acquire(user, f"of-{user}"):
            pass
        return full.value.wait_seconds

    with ExitStack() as calls:
        occupy_slots(calls, slots, lambda number: (f"{number % 2}", f"of-{number % 2}"))
        clock.now += 5
        assert [wait_seconds("0") for _ in range(SHORT_WAITS_MAX + 1)] == [5] * SHORT_WAITS_MAX + [120]
        assert wait_seconds("1") == 5
        clock.now += 5
        assert wait_seconds("0") == 5
