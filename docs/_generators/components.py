"""Writes the component reference from the signatures and docstrings of the names that ``eco2`` exports."""

import ast
import dataclasses
import inspect
import re
import textwrap
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator
from itertools import pairwise
from pathlib import Path
from typing import Any

from docs._generators import effects
from docs._generators.component_pages import PAGES, Page
from infra import exports

INDEX = Path(__file__).parents[1] / "reference" / "components.md"
FOLDER = INDEX.with_suffix("")

LOWER_LEVEL = {
    "Topology": "rabbitmq.topology",
    "User": "rabbitmq.users",
    "Broker": "rabbitmq.cluster",
    "BrokerTrust": "rabbitmq.trust",
    "Workload": "kubernetes.workload",
    "Namespaces": "kubernetes.namespaces",
    "Network": "kubernetes.network",
    "Operator": "kubernetes.operators",
    "Redis": "stores.redis",
    "Prometheus": "monitoring.prometheus",
}
_RETURNED_BY_METHODS = ("Egress", "Publisher", "VhostClient", "VhostViewer")
"""Users do not call these classes, so their fields are listed as attributes."""
_INTERNAL = "Internal:"
"""Begins the docstring of a method or attribute that only other modules of ``infra`` use. The reference omits it."""

_GENERATED = "<!-- Generated from the docstrings by docs/_generators/components.py. Do not edit. -->"
_INTRODUCTION = """\
# Components

These pages describe everything that you can import from `eco2`. Each starts with a complete program."""

_CONVENTIONS = """\
## Arguments

Arguments are keyword-only, except those that a signature names. Every component also accepts Pulumi's resource
options as `opts`. An invalid argument stops the preview with an error that names it.

An `Input` is a plain value or [an Output](../how-to/existing-program.md). An `InputList` or `InputMap` can contain
Outputs, or be one. The column "On change" gives the
[effect of changing an argument](../how-to/change-a-stack.md#check-what-a-change-does) after the first deployment."""

_LOWER_LEVEL_INTRODUCTION = """\
## Lower-level components

The components above are built from these. Each takes a name, a dataclass such as `TopologyArgs`, and `opts`. Import
both from their module under `eco2.infra.library`, which documents them."""

_SETTINGS_INTRODUCTION = """\
## Settings that affect stored data

In Eco²'s own stack, these [settings](settings.md) change the brokers and stores. Its other settings for RabbitMQ,
backups and Prometheus have the same effects as the matching arguments of the components."""


def render_pages() -> dict[Path, str]:
    """Returns each file's Markdown. Raises ``ValueError`` if a public name or argument has no description."""
    pages = {INDEX: _render_index(), **{FOLDER / page.file: _render_page(page) for page in PAGES}}
    return {file: "\n\n".join([_GENERATED, *filter(None, blocks)]) + "\n" for file, blocks in pages.items()}


def _render_page(page: Page) -> list[str]:
    entries = (block for name in page.names.split() for block in _reference_entry(name, getattr(exports, name)))
    hint = "See [how to read the tables](../components.md#arguments)."
    return [f"# {page.title} reference", f"```python\n{page.example}```", page.behaviour, hint, *entries]


def _render_index() -> list[str]:
    pages = (
        (f"[{page.title}](components/{page.file})", page.summary, f"`{page.names.replace(' ', '`, `')}`")
        for page in PAGES
    )
    blocks = [_INTRODUCTION, _format_table(("Page", "Subject", "Names"), pages), _CONVENTIONS]
    rows = ((f"`{name}`", f"`{module}`") for name, module in LOWER_LEVEL.items())
    blocks += [_LOWER_LEVEL_INTRODUCTION, _format_table(("Component", "Module"), rows)]
    return [*blocks, _SETTINGS_INTRODUCTION, _format_table(("Settings", "On change"), _setting_rows())]


def _setting_rows() -> list[tuple[str, str]]:
    """Returns one row for the settings that share an effect."""
    settings = defaultdict(list)
    for key, value in sorted(effects.SETTINGS.items()):
        settings[effects.describe_effect(value)].append(f"`eco2:{key}`")
    return [(", ".join(keys), effect) for effect, keys in settings.items()]


def _reference_entry(name: str, item: Any) -> Iterator[str]:
    """Yields the blocks for a function or class, followed by those for its methods."""
    is_called = name not in _RETURNED_BY_METHODS
    yield f"{'###' if '.' in name else '##'} `{name}`"
    if is_called and (signature := _format_signature(item)):
        yield f"`{name}({signature})`"
    for paragraph in _paragraphs(name, item):
        yield textwrap.fill(paragraph, 120, break_long_words=False, break_on_hyphens=False)
    if is_called:
        on_change = ("On change",) if name in effects.COMPONENTS else ()
        yield _format_table(("Argument", "Type", "Default", "Description", *on_change), _argument_rows(name, item))
    if not inspect.isclass(item):
        return
    if not (is_called and dataclasses.is_dataclass(item)):
        fields = _documented_fields(item).items()
        rows = ((f"`{key}`", kind, text) for key, (kind, text) in fields if text and not text.startswith(_INTERNAL))
        yield _format_table(("Attribute", "Type", "Description"), rows)
    for method in dict.fromkeys(key for base in _infra_base_classes(item) for key in vars(base) if key[0] != "_"):
        member = getattr(item, method)
        if inspect.isroutine(member) and not (member.__doc__ or "").startswith(_INTERNAL):
            yield from _reference_entry(f"{name}.{method}", member)


def _paragraphs(name: str, item: Any) -> list[str]:
    if not (text := ast.get_docstring(_parse_definition(item))):
        raise ValueError(f"{name} has no docstring. Add one.")
    return [_to_markdown(paragraph) for paragraph in text.partition("Args:\n")[0].strip().split("\n\n")]


def _parameters(item: Callable[..., Any]) -> dict[str, inspect.Parameter]:
    return {
        key: parameter for key, parameter in inspect.signature(item).parameters.items() if key not in ("self", "opts")
    }


def _format_signature(item: Callable[..., Any]) -> str:
    """Returns the positional parameters, and an ellipsis for any others. Returns "" if none is positional."""
    parameters = _parameters(item).values()
    words = [
        "*" * (parameter.kind is parameter.VAR_POSITIONAL) + parameter.name
        for parameter in parameters
        if parameter.kind < parameter.KEYWORD_ONLY
    ]
    if 0 < len(words) < len(parameters):
        words.append("...")
    return ", ".join(words)


def _argument_rows(name: str, item: Any) -> Iterator[tuple[str, ...]]:
    parameters = _parameters(item)
    if dataclasses.is_dataclass(item):
        described = _documented_fields(item)
    else:
        described = _documented_parameters(vars(item)["__init__"] if inspect.isclass(item) else item)
    if missing := [key for key in parameters if not described[key][1]]:
        raise ValueError(f"{name} does not describe {', '.join(missing)}. Add a field docstring or a line to Args.")
    for key, (kind, text) in described.items():
        if key in parameters:
            yield f"`{key}`", kind, _format_default(item, parameters[key]), text, *_on_change(name, key)


def _on_change(name: str, argument: str) -> tuple[str, ...]:
    """Returns the cell for the column "On change", or nothing if the component holds no data."""
    if name not in effects.COMPONENTS:
        return ()
    if argument not in effects.COMPONENTS[name]:
        raise ValueError(f"The effect of changing {name}'s {argument} is unknown. Add it to effects.py.")
    return (effects.describe_effect(effects.COMPONENTS[name][argument]),)


def _format_default(item: Any, parameter: inspect.Parameter) -> str:
    value = parameter.default
    if value is parameter.empty:
        return "required"
    field = getattr(item, "__dataclass_fields__", {}).get(parameter.name)
    if field and field.default_factory is not dataclasses.MISSING:
        value = field.default_factory()
    return f"`{type(value).__name__}()`" if _has_only_defaults(value) else f"`{value!r}`".replace("'", '"')


def _has_only_defaults(value: object) -> bool:
    """Returns whether the value is a dataclass instance that equals one created without arguments."""
    kind: Any = type(value)
    if not hasattr(kind, "__dataclass_fields__") or any(
        parameter.default is parameter.empty for parameter in _parameters(kind).values()
    ):
        return False
    return bool(value == kind())


def _documented_parameters(function: Callable[..., Any]) -> dict[str, tuple[str, str]]:
    """Returns each parameter's type, and its description from the docstring's ``Args`` section."""
    definition = _parse_definition(function)
    section = textwrap.dedent((ast.get_docstring(definition) or "").partition("Args:\n")[2])
    texts = dict(re.findall(r"(?m)^(\w+): (.*(?:\n .*)*)", section))
    annotated = (node for node in ast.walk(definition) if isinstance(node, ast.arg))
    return {
        argument.arg: (_format_type(argument.annotation), _to_markdown(texts.get(argument.arg, "")))
        for argument in annotated
        if argument.annotation
    }


def _documented_fields(cls: Any) -> dict[str, tuple[str, str]]:
    """Returns the type and docstring of each public field, the class's own fields before the inherited ones."""
    fields: dict[str, tuple[str, str]] = {}
    for base in _infra_base_classes(cls):
        for node, following in pairwise([*_parse_definition(base).body, None]):
            if isinstance(node, ast.AnnAssign) and not (key := ast.unparse(node.target)).startswith("_"):
                text = ast.literal_eval(following.value) if isinstance(following, ast.Expr) else ""
                fields.setdefault(key, (_format_type(node.annotation), _to_markdown(text)))
    return fields


def _infra_base_classes(cls: type) -> list[type]:
    return [base for base in cls.__mro__ if base.__module__.startswith("infra.")]


def _parse_definition(item: Any) -> ast.ClassDef | ast.FunctionDef:
    [node] = ast.parse(textwrap.dedent(inspect.getsource(item))).body
    assert isinstance(node, ast.ClassDef | ast.FunctionDef)
    return node


def _format_type(annotation: ast.expr) -> str:
    """Writes unions with "or", because GitHub and MkDocs disagree on how to escape a pipe in a table."""
    text = re.sub(r"\b(pulumi|core)\.", "", ast.unparse(annotation))
    return f"`{text}`".replace(" | ", " or ").replace("'", '"')


def _to_markdown(docstring: str) -> str:
    """Converts a docstring's paragraph to one line, and its paths of manual pages to links."""
    text = " ".join(docstring.replace("``", "`").split())
    return re.sub(r"\bdocs/([\w/-]+\.md)", r"[\1](../../\1)", text)


def _format_table(header: tuple[str, ...], rows: Iterable[tuple[str, ...]]) -> str:
    """Returns an empty string if there are no rows."""
    lines = [f"| {' | '.join(row)} |" for row in rows]
    return "\n".join([f"| {' | '.join(header)} |", "|---" * len(header) + "|", *lines]) if lines else ""


if __name__ == "__main__":
    for path, markdown in render_pages().items():
        path.write_text(markdown, encoding="utf-8")
