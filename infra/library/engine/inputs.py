"""Lets arguments be Outputs. An argument's type annotation decides whether it can be one.

``accepts_inputs`` enforces the annotations, ``validated`` repeats checks when the Outputs are known, and ``derive``
computes with values that may be Outputs. For plain values, all three act immediately and return plain values.
"""

import copy
import inspect
from collections.abc import Awaitable, Callable, Iterator, Mapping, Sequence
from dataclasses import is_dataclass
from functools import partial, wraps
from types import UnionType
from typing import Any, TypeAlias, TypeGuard, TypeVar, TypeVarTuple, Union, cast, get_args, get_origin

import pulumi
from pulumi_kubernetes.core.v1 import AffinityArgs, TolerationArgs

from .errors import SettingsError, hide_secrets, log_refusal
from .program import current_program

T = TypeVar("T")
_Callable = TypeVar("_Callable", bound=Callable[..., Any])
_Values = TypeVarTuple("_Values")

InputList: TypeAlias = pulumi.Input[Sequence[pulumi.Input[T]]]
InputMap: TypeAlias = pulumi.Input[Mapping[str, pulumi.Input[T]]]

_FORMATTED_OUTPUTS = ("Calling __str__ on an Output", "<pulumi.output.Output object")
_PASSED_ON = {AffinityArgs, TolerationArgs}
"""The types that reach the Kubernetes provider as they are. It also accepts dicts and Outputs for them."""
_TYPE_NAMES = {str: "a string", int: "a whole number", Sequence: "a list", Mapping: "a dict"}


def is_plain(value: pulumi.Input[T]) -> TypeGuard[T]:
    """Returns whether the value neither is nor contains an Output."""
    return not _find_outputs(value)


def derive(function: Callable[..., T], *arguments: object) -> pulumi.Input[T]:
    """Calls a function with plain arguments. If they contain Outputs, it runs later and the result is an Output."""
    if not (outputs := _find_outputs(arguments)):
        return function(*arguments)
    return pulumi.Output.all(*outputs).apply(lambda _: log_refusal(_call_with_known_values(function, arguments)))


def reshape(function: Callable[..., T], *collections: object) -> pulumi.Input[T]:
    """Like ``derive``, but passes Outputs within a collection on, so that one item cannot make all others unknown."""
    outputs = [collection for collection in collections if isinstance(collection, pulumi.Output)]

    def call(values: list[object]) -> T:
        known = iter(values)
        return function(*(next(known) if isinstance(item, pulumi.Output) else item for item in collections))

    return pulumi.Output.all(*outputs).apply(call) if outputs else call([])


def merge_maps(*maps: InputMap[str]) -> InputMap[str]:
    """Merges mappings. Later values override earlier ones."""
    return reshape(lambda *known: {key: value for items in known for key, value in items.items()}, *maps)


def when_known(check: Callable[..., object]) -> Callable[..., None]:
    """Makes a check do nothing while its arguments contain an Output. Call it within ``validated``."""

    @wraps(check)
    def check_plain_values(*arguments: object, **keywords: object) -> None:
        if is_plain((arguments, keywords)):
            check(*arguments, **keywords)

    return check_plain_values


def validated(check: Callable[..., object], *values: *_Values) -> tuple[*_Values]:
    """Runs a check now, and again with the Outputs that become known. The check must skip all other Outputs.

    Use the returned values. Their Outputs wait for the second run, so that no resource gets an invalid value.
    """
    check(*values)
    if is_plain(values):
        return values
    passed: pulumi.Output[object] = pulumi.Output.from_input(log_refusal(_call_with_known_values(check, values)))
    return cast(tuple[*_Values], _replace_outputs(values, lambda output: passed.apply(lambda _: output)))


def accepts_inputs(target: _Callable) -> _Callable:
    """Makes a function or dataclass accept Outputs where its annotations say ``Input``, and reject all others.

    A dataclass' ``__post_init__`` runs as in ``validated``. An empty string would mean "not set", which can decide
    whether a resource exists. An Output can therefore be empty only in a collection, or as an ``Input[str | None]``.
    """
    original = vars(target)["__init__"] if inspect.isclass(target) else target
    signature = inspect.signature(original)
    owner = target.__qualname__.removesuffix(".__init__")

    @wraps(original)
    def call(*arguments: Any, **keywords: Any) -> Any:
        try:
            bound = signature.bind(*arguments, **keywords)
        except TypeError:
            return original(*arguments, **keywords)  # Python's own error names the function.
        for name, value in bound.arguments.items():
            parameter = signature.parameters[name]
            accept = partial(_accept, f"The argument {name} of {owner}", parameter.annotation)
            is_variadic = parameter.kind is parameter.VAR_POSITIONAL
            bound.arguments[name] = tuple(map(accept, value)) if is_variadic else accept(value)
        result = original(*bound.args, **bound.kwargs)
        if hasattr(target, "__post_init__") and not is_plain(instance := arguments[0]):
            [checked] = validated(type(instance).__post_init__, copy.copy(instance))
            vars(instance).update(vars(checked))
        return result

    if not inspect.isclass(target):
        return cast(_Callable, call)
    cast(Any, target).__init__ = call
    return target


def _accept(label: str, annotation: Any, value: Any, within: type | None = None) -> Any:
    """Returns the value, with each Output converted to its annotated type. ``within`` is the enclosing collection."""
    kinds = _list_alternatives(annotation)
    if kinds.keys() & _PASSED_ON:
        return value
    if isinstance(value, pulumi.Output | Awaitable):
        if Awaitable not in kinds:
            raise SettingsError(_describe_plain_argument(label, kinds, within))
        output = pulumi.Output.from_input(value)
        secrets = current_program().secrets

        async def convert(known: object) -> object:
            converted = _convert(label, kinds[Awaitable][0], known, within)
            secrets.extend(_list_leaves(converted) if await output.is_secret() else ())
            return converted

        return output.apply(lambda known: log_refusal(convert(known)))
    _check_not_formatted(label, value)
    if isinstance(value, Mapping):
        item_type = kinds.get(Mapping, (None,))[-1]
        return {
            _accept(label, str, key, Mapping): _accept(_label_item(label, key), item_type, item, Mapping)
            for key, item in value.items()
        }
    if type(value) in (list, tuple):
        return type(value)(_accept(label, kinds.get(Sequence, (None,))[0], item, Sequence) for item in value)
    return value


def _label_item(label: str, key: object) -> str:
    return f"{label}, at the key {key!r},"


def _check_not_formatted(label: str, value: object) -> None:
    if isinstance(value, str) and any(text in value for text in _FORMATTED_OUTPUTS):
        raise SettingsError(
            f"{label} contains an Output that was formatted as a string, which gives Pulumi's error text instead of "
            "its value. Pass the Output itself, or use pulumi.Output.format."
        )


def _describe_plain_argument(label: str, kinds: Mapping[Any, tuple[Any, ...]], within: type | None) -> str:
    reason = "because the component needs it to declare its resources"
    if any(Awaitable in _list_alternatives(item) for items in kinds.values() for item in items):
        return f"{label} cannot be an Output, {reason}, but its items can be Outputs."
    return f"{label} cannot {'contain' if within else 'be'} an Output, {reason}: pass a plain value."


def _convert(label: str, annotation: Any, value: Any, within: type | None) -> Any:
    """Converts an Output's value. The engine sends each number as a float, and a missing value as None."""
    kinds = _list_alternatives(annotation)
    if value is None and type(None) in kinds:
        return ""
    if value is None and within is Mapping:
        raise SettingsError(
            f"{label} is an Output without a value: check its source. If it is optional, give it a default, as in "
            '.apply(lambda value: value or "").'
        )
    if value is None or (value == "" and not within and type(None) not in kinds):
        raise SettingsError(f"{label} is an Output without a value: check its source, or omit the argument.")
    _check_not_formatted(label, value)
    if isinstance(value, float) and value.is_integer():
        value = int(value)
    if type(value) is int and int in kinds:
        return value
    if str in kinds and (isinstance(value, str) or type(value) in (int, float)):
        return str(value)
    if isinstance(value, Mapping) and Mapping in kinds:
        # The engine's order of keys varies, which would restart pods.
        return {key: _convert(_label_item(label, key), kinds[Mapping][1], value[key], Mapping) for key in sorted(value)}
    if isinstance(value, list | tuple) and Sequence in kinds:
        return tuple(_convert(label, kinds[Sequence][0], item, Sequence) for item in value)
    expected = " or ".join(_TYPE_NAMES[kind] for kind in kinds if kind in _TYPE_NAMES)
    raise SettingsError(f"{label} needs {expected}, but its Output has the type {type(value).__name__}.")


def _list_alternatives(annotation: Any) -> dict[Any, tuple[Any, ...]]:
    """Returns the types of a union with their parameters. ``Input[T]`` includes ``Awaitable[T]``."""
    members = get_args(annotation) if get_origin(annotation) in (Union, UnionType) else (annotation,)
    return {get_origin(member) or member: get_args(member) for member in members}


async def _call_with_known_values(function: Callable[..., T], arguments: tuple[object, ...]) -> T:
    # from_input also resolves the Outputs within an Output's value.
    resolved = {output: pulumi.Output.from_input(output) for output in _find_outputs(arguments)}
    known = {output: await whole.future() for output, whole in resolved.items() if await whole.is_known()}
    secrets = [value for output, value in known.items() if await resolved[output].is_secret()]
    try:
        return function(*_replace_outputs(arguments, lambda output: known.get(output, output)))
    except Exception as error:
        if not secrets:
            raise
        message = hide_secrets(str(error), _list_leaves(secrets))
    # Raised here, the error has no context that contains the secret.
    raise SettingsError(message)


def _find_outputs(value: object) -> list[pulumi.Output[Any]]:
    return [leaf for leaf in _list_leaves(value) if isinstance(leaf, pulumi.Output)]


def _list_leaves(value: object) -> Iterator[object]:
    if is_dataclass(type(value)):
        value = vars(value)
    if isinstance(value, Mapping | list | tuple):
        for item in value.values() if isinstance(value, Mapping) else value:
            yield from _list_leaves(item)
    else:
        yield value


def _replace_outputs(value: Any, replace: Callable[[pulumi.Output[Any]], object]) -> Any:
    if isinstance(value, pulumi.Output):
        return replace(value)
    if not _find_outputs(value):
        return value
    if isinstance(value, Mapping):
        return {key: _replace_outputs(item, replace) for key, item in value.items()}
    if isinstance(value, list | tuple):
        return type(value)(_replace_outputs(item, replace) for item in value)
    duplicate = copy.copy(value)
    vars(duplicate).update(_replace_outputs(vars(value), replace))
    return duplicate
