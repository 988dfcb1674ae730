"""Tests how concurrent callers share the runs of an operation."""

import asyncio

import pytest

from app.state.sharing import SharedRuns


def call_concurrently(*users, errors=None):
    """Returns each caller's result, and the users of each run. ``errors`` has an exception by the number of a run."""
    runs = []

    async def operation(served):
        runs.append(served)
        await asyncio.sleep(0)
        if error := (errors or {}).get(len(runs)):
            raise error
        return len(runs)

    async def call_all():
        return await asyncio.gather(*map(SharedRuns(operation).run_for, users), return_exceptions=True)

    return asyncio.run(call_all()), runs


def test_callers_that_arrive_during_a_run_share_the_next_one():
    assert call_concurrently("a", "b", "a", "c") == ([1, 2, 2, 2], [{"a"}, {"a", "b", "c"}])


@pytest.mark.parametrize("error", [ConnectionError, asyncio.CancelledError])
def test_failed_run_is_repeated_for_the_other_callers(error):
    (first, second, third), runs = call_concurrently("a", "b", "c", errors={2: error})
    assert (first, type(second), third) == (1, error, 3)
    assert runs == [{"a"}, {"b", "c"}, {"c"}]
