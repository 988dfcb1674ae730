"""A replacement for ``functools.cache`` in programs with many threads."""

import threading
from collections.abc import Callable, Hashable
from functools import update_wrapper
from typing import Generic, TypeVar

T = TypeVar("T")


class cache(Generic[T]):
    """Caches a function's results by its positional arguments, and computes each of them once.

    With ``functools.cache``, every thread that arrives before the first result computes its own, and a worker may start
    500 at once. Here, they wait for the first. Reading a cached result takes no lock. Exceptions are not cached.
    """

    def __init__(self, function: Callable[..., T]) -> None:
        update_wrapper(self, function)
        self._function = function
        self._results: dict[Hashable, T] = {}
        self._lock = threading.RLock()

    def __call__(self, *arguments: Hashable) -> T:
        if arguments not in self._results:
            with self._lock:
                if arguments not in self._results:
                    self._results[arguments] = self._function(*arguments)
        return self._results[arguments]

    def cache_clear(self) -> None:
        """Forgets all results. Call it only while no other thread uses the function."""
        self._results.clear()
