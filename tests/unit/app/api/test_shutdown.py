"""Tests that the API's background loops end at shutdown."""

import asyncio

import pytest

from app.api.app import run_forever, stop_loop


@pytest.mark.parametrize("clean_up_fails", [False, True])
def test_loop_ends_although_it_swallows_a_cancellation(clean_up_fails):
    cancellations = []

    async def listen():
        try:
            await asyncio.Event().wait()
        except asyncio.CancelledError as error:
            cancellations.append(error)
            if len(cancellations) > 1:
                raise
            if clean_up_fails:
                raise ConnectionError from error

    async def run():
        loop = asyncio.create_task(run_forever(listen))
        await asyncio.sleep(0)
        async with asyncio.timeout(60):
            await stop_loop(loop)
        assert cancellations
        assert loop.cancelled()

    asyncio.run(run())
