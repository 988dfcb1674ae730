"""Tests how erasures share passes over Redis, and the command's arguments. See also tests/containers."""

import asyncio
from collections.abc import Collection

import pytest
from redis.asyncio import Redis
from redis.exceptions import ConnectionError

from app.erasure import main
from app.state.erasure import ErasureStore


class RecordingEraser(ErasureStore):
    """Records the users of each pass over Redis. The pass with the number ``failing`` fails."""

    def __init__(self, failing: int = 0) -> None:
        super().__init__(Redis(), ttl_seconds=1)
        self.failing = failing
        self.walks: list[set[str]] = []

    async def _erase_all(self, users: Collection[str]) -> None:
        self.walks.append(set(users))
        await asyncio.sleep(0)
        if len(self.walks) == self.failing:
            raise ConnectionError

    def erase_concurrently(self, *users: str) -> list[bool]:
        """Erases the users concurrently, and returns whether each erasure succeeded."""

        async def erase() -> list[BaseException | None]:
            return await asyncio.gather(*map(self.erase_user, users), return_exceptions=True)

        return [ending is None for ending in asyncio.run(erase())]


def test_concurrent_erasures_share_next_redis_pass() -> None:
    store = RecordingEraser()
    assert all(store.erase_concurrently("a", "b", "a", "c"))
    assert store.walks == [{"a"}, {"a", "b", "c"}]


def test_failed_redis_pass_completes_no_erasure() -> None:
    store = RecordingEraser(failing=2)
    assert store.erase_concurrently("a", "b", "c") == [True, False, True]
    assert store.walks == [{"a"}, {"b", "c"}, {"c"}]


@pytest.mark.parametrize("words", [[], [""], ["two words"], ["x" * 256], ["one", "two"]])
def test_invalid_arguments_print_usage(words: list[str], capsys: pytest.CaptureFixture[str]) -> None:
    with pytest.raises(SystemExit) as refused:
        main(words)
    assert refused.value.code == 2
    assert "usage: python -m app.erasure" in capsys.readouterr().err
