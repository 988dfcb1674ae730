import threading
from concurrent.futures import ThreadPoolExecutor
from unittest.mock import Mock

import pytest

from app.runtime.caching import cache

THREADS = 20
TIMEOUT_SECONDS = 60


def test_concurrent_first_calls_share_one_result() -> None:
    arrivals = threading.Semaphore(0)
    builders: list[int] = []

    @cache
    def build_index() -> object:
        builders.append(threading.get_ident())
        if builders[0] == threading.get_ident():
            assert all(arrivals.acquire(timeout=TIMEOUT_SECONDS) for _ in range(THREADS))
        return object()

    def use_index(_: int) -> object:
        arrivals.release()
        return build_index()

    with ThreadPoolExecutor(THREADS) as threads:
        indexes = set(threads.map(use_index, range(THREADS)))
    assert len(builders) == len(indexes) == 1


def test_cached_result_is_readable_while_another_is_computed() -> None:
    @cache
    def describe(name: str) -> str:
        return name if name == "known" else threads.submit(describe, "known").result(TIMEOUT_SECONDS)

    with ThreadPoolExecutor(1) as threads:
        assert describe("known") == describe("new")


def test_failure_is_not_cached() -> None:
    connect = Mock(side_effect=[ConnectionError, "client"])
    get_client = cache(lambda: connect())
    with pytest.raises(ConnectionError):
        get_client()
    assert get_client() == get_client() == "client"


def test_cached_function_may_be_recursive() -> None:
    @cache
    def fibonacci(number: int) -> int:
        return number if number < 2 else fibonacci(number - 1) + fibonacci(number - 2)

    assert fibonacci(20) == 6765
