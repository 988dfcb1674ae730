"""Answers provider functions, such as ``aws.get_caller_identity``, and ESC settings with placeholders."""

import inspect
import os
import traceback
import typing
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from types import UnionType
from typing import Any

import pulumi
from google.protobuf.json_format import MessageToDict

from .placeholders import Placeholder, list_leaves
from .process import JOURNAL, OPTIONS, ROOT, format_location, is_within

_LIST_LENGTH = 3
"""Programs often take three availability zones or subnets."""
_DEPTH = 5
_NUMBERS = {int: 1, float: 1.0, bool: False}


def install() -> None:
    runtime: Any = pulumi.runtime
    invoke = runtime.invoke
    invoke_output = runtime.invoke_output
    invoke_async = runtime.invoke_async

    def call(original: Any, convert: Callable[[Any, Callable[[Any], Any]], Any]) -> Any:
        def replacement(tok: str, props: Any, opts: Any = None, typ: Any = None, **options: Any) -> Any:
            if is_real(tok):
                return original(tok, props, opts, typ, **options)
            location = format_location([(frame.filename, frame.lineno or 0) for frame in traceback.extract_stack()])
            return convert(original(tok, props, opts, None, **options), lambda answer: _build(answer, typ, location))

        return replacement

    def convert_result(result: Any, build: Callable[[Any], Any]) -> Any:
        result.value = build(result.value)
        return result

    async def convert_awaitable(result: Any, build: Callable[[Any], Any]) -> Any:
        return build(await result)

    runtime.invoke = call(invoke, convert_result)
    runtime.invoke_async = call(invoke_async, convert_awaitable)
    runtime.invoke_output = call(invoke_output, lambda output, build: output.apply(build))
    if OPTIONS.has_esc:
        for suffix, kind in {"": str, "_int": int, "_float": float, "_bool": bool, "_object": object}.items():
            _answer_missing_setting(f"require{suffix}", kind, lambda value: value)
            _answer_missing_setting(f"require_secret{suffix}", kind, pulumi.Output.secret)


def is_real(token: str) -> bool:
    """Returns whether the engine or the Kubernetes plugin serves a function or a type. Both need no account."""
    return token.startswith(("pulumi:", "kubernetes:"))


def answer_invoke(request: Any) -> dict[str, str]:
    """Returns a placeholder that changes with the function, its provider, its arguments and the files they name."""
    leaves = list(list_leaves(MessageToDict(request.args)))
    files = (Path(leaf) for leaf in leaves if isinstance(leaf, str) and os.path.isfile(leaf))
    contents = [file.read_bytes() for file in files if is_within(str(file.resolve()), ROOT)]
    origin = request.tok, request.provider.rpartition("::")[0], repr(leaves).replace(ROOT, ""), contents
    package, module, function = request.tok.split(":")
    name = ".".join([package, module.partition("/")[0], function]).replace(".index.", ".")
    return {"result": str(Placeholder.create(name, *origin, is_lookup=True))}


def _build(answer: Mapping[str, str] | None, kind: Any, location: str) -> Any:
    if not answer:
        return answer
    JOURNAL.origins[answer["result"]] += f" at {location}"
    return _build_value(kind, answer["result"], "", _DEPTH)


def _build_value(kind: Any, lookup: str, path: str, depth: int) -> Any:
    """Returns a value of the type that the provider's SDK declares."""
    origin = typing.get_origin(kind)
    arguments = typing.get_args(kind)
    if origin in (typing.Union, UnionType):
        return _build_value(arguments[0], lookup, path, depth)
    if origin in (Sequence, list):
        length = _LIST_LENGTH if depth > 0 else 0
        return [_build_value(arguments[0], lookup, f"{path}[{index}]", depth - 1) for index in range(length)]
    if origin in (Mapping, dict):
        return {}
    if kind in _NUMBERS:
        return _NUMBERS[kind]
    if fields := _list_fields(kind):
        items = {name: (field, lookup, f"{path}.{name}", depth - 1) for name, field in fields.items()}
        return kind(**{name: _build_value(*item) for name, item in items.items()}) if depth > 0 else None
    return Placeholder.create(f"{path[1:] or 'the result'} of {JOURNAL.origins[lookup]}", lookup, path)


def _list_fields(kind: Any) -> dict[str, Any]:
    members = vars(kind).items() if inspect.isclass(kind) else ()
    getters = {name: member.fget for name, member in members if isinstance(member, property)}
    return {name: typing.get_type_hints(getter).get("return") for name, getter in getters.items()}


def _answer_missing_setting(method: str, kind: type, wrap: Callable[[Any], Any]) -> None:
    require = getattr(pulumi.Config, method)

    def require_or_replace(config: pulumi.Config, key: str) -> Any:
        try:
            return require(config, key)
        except pulumi.ConfigMissingError:
            name = config.full_key(key)
            text = Placeholder.create(f"the setting {name}", name, is_lookup=True)
            is_image = kind is str and key.lower().endswith("image")
            return wrap(f"registry.example/{text}@sha256:{'0' * 64}" if is_image else _NUMBERS.get(kind, text))

    setattr(pulumi.Config, method, require_or_replace)
