"""Keeps the program running if a function of an Output cannot work with a placeholder, for example a parser.

Pulumi would have skipped that function for an unknown value. Here its result is another placeholder.
"""

import dis
import inspect
import sys
import traceback
from collections.abc import Awaitable, Callable, Iterator
from contextlib import suppress
from contextvars import ContextVar
from functools import partial
from types import CodeType
from typing import Any

import pulumi

from .placeholders import Placeholder, find_placeholders, list_leaves
from .process import JOURNAL, format_location, is_installed, is_within
from .protocol import make_placeholder

_Inputs = Callable[[BaseException], object]
"""Returns the values that a function has worked with, given its error."""

_current_inputs: ContextVar[_Inputs | None] = ContextVar("inputs", default=None)


def install() -> None:
    apply = pulumi.Output.apply
    from_input = pulumi.Output.from_input
    log_error = pulumi.log.error

    def guarded_apply(output: Any, func: Callable[[Any], Any], run_with_unknowns: bool = False) -> Any:
        return apply(output, partial(_call, func), run_with_unknowns)

    def guarded_from_input(val: Any) -> Any:
        return from_input(_await(val, _list_locals) if inspect.iscoroutine(val) else val)

    def log_real_error(*arguments: Any, **options: Any) -> None:
        """The components log a refusal before they raise it."""
        inputs = _current_inputs.get()
        error = sys.exception()
        if not (inputs and error and find_placeholders(inputs(error))):
            log_error(*arguments, **options)

    output_class: Any = pulumi.Output
    output_class.apply = guarded_apply
    output_class.from_input = staticmethod(guarded_from_input)
    pulumi.log.error = log_real_error


def _call(function: Callable[[Any], Any], value: Any) -> Any:
    def list_inputs(error: BaseException) -> object:
        return [value, *_list_captured_values(function)]

    if JOURNAL.lookups:
        _record_branching(function, value)
    try:
        result = function(value)
    except Exception as error:
        return _replace_result(error, list_inputs(error))
    return _await(result, list_inputs) if inspect.iscoroutine(result) else result


def _record_branching(function: object, value: object) -> None:
    """A placeholder takes one branch of a condition, and the real value may take another."""
    code = getattr(function, "__code__", None)
    if not code or is_installed(code.co_filename):
        return
    causes = [found for found in find_placeholders(value) if found in JOURNAL.lookups]
    if causes and any("_IF_" in instruction.opname for instruction in dis.get_instructions(code)):
        location = format_location([(code.co_filename, code.co_firstlineno)])
        description = f"{location}, whose conditions may depend on {JOURNAL.origins[causes[0]]}"
        JOURNAL.functions[make_placeholder(*_describe_code(code))] = description


async def _await(result: Awaitable[Any], inputs: _Inputs) -> Any:
    _current_inputs.set(inputs)
    try:
        return await result
    except Exception as error:
        return _replace_result(error, inputs(error))


def _replace_result(error: Exception, inputs: object) -> Placeholder:
    """Raises the error if no placeholder can have caused it."""
    if not (causes := find_placeholders(inputs)):
        raise error
    frames = [
        (frame.f_code, line)
        for frame, line in traceback.walk_tb(error.__traceback__)
        if not is_within(frame.f_code.co_filename, pulumi.__path__[0]) and frame.f_code.co_filename != __file__
    ]
    digest = make_placeholder(*(part for code, _ in frames for part in _describe_code(code)))
    source = JOURNAL.origins.get(causes[0], "an output")
    if frames:
        location = format_location([(code.co_filename, line) for code, line in frames])
        JOURNAL.functions[digest] = f"{location}, which raises {type(error).__name__} for {source}"
    return Placeholder.create(f"a value from {source.removeprefix('a value from ')}", digest, *list_leaves(inputs))


def _describe_code(code: CodeType) -> Iterator[object]:
    """Yields what a function does, without its position in a file."""
    yield code.co_code, code.co_names
    for constant in code.co_consts:
        if isinstance(constant, CodeType):
            yield from _describe_code(constant)
        else:
            yield sorted(map(repr, constant)) if isinstance(constant, frozenset) else constant


def _list_captured_values(function: Callable[..., Any]) -> list[object]:
    if isinstance(function, partial):
        return [function.args, function.keywords, *_list_captured_values(function.func)]
    with suppress(TypeError, ValueError):
        captured = inspect.getclosurevars(function)
        return [captured.nonlocals, captured.globals, function.__defaults__]
    return []


def _list_locals(error: BaseException) -> object:
    return [dict(frame.f_locals) for frame, _ in traceback.walk_tb(error.__traceback__)]
