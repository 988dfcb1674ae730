"""Finds the tests that need root, because they access the containers' processes or networks from the host."""

import inspect
from collections.abc import Iterator
from types import CodeType

import pytest

METHODS = frozenset({"processes", "kill", "unreachable", "severed"})
"""The functions of ``Application`` and postgres_failover.py that need root.

The others use the container engine, which is available to anyone who can run `make run`.
"""


def needs_root(test: pytest.Function) -> bool:
    """Whether the test uses one of ``METHODS``, directly or through fixtures and functions in its module."""
    module_globals = vars(test.module)
    names: set[str] = set()
    new = {test.originalname, *test.fixturenames}
    while new:
        names |= new
        used = (inspect.unwrap(module_globals[name]) for name in new if callable(module_globals.get(name)))
        functions = (
            candidate for candidate in used if inspect.isfunction(candidate) and candidate.__globals__ is module_globals
        )
        new = {name for function in functions for name in _names(function.__code__)} - names
    return bool(names & METHODS)


def _names(code: CodeType) -> Iterator[str]:
    yield from code.co_names
    for constant in code.co_consts:
        if isinstance(constant, CodeType):
            yield from _names(constant)
