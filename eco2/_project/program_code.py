"""Inspects the names and calls in a project's Pulumi program without running it.

`eco2 setup`, `doctor`, `preview` and `up` supply the manifests and images without which a program cannot run, so they
cannot run it to learn which ones it needs. Ask a stack's state instead wherever the question is about what is deployed.
"""

import ast
from collections.abc import Iterator
from pathlib import Path

from eco2._base.errors import CliError
from eco2._base.text import EncodingError
from eco2._project.stack_file import read_stack_file


def uses_name(folder: Path, name: str) -> bool:
    """Whether the program has a name such as ``Scale`` or ``settings.load``, outside of comments and strings."""
    nodes = (node for node in _parse_program_files(folder) if isinstance(node, ast.Name | ast.Attribute | ast.alias))
    dotted = (node.name if isinstance(node, ast.alias) else ast.unparse(node) for node in nodes)
    return any(f".{dotted_name}".endswith(f".{name}") for dotted_name in dotted)


def find_calls(folder: Path) -> Iterator[tuple[str, dict[str | None, str]]]:
    """Yields the last part of the called name and the source of the keyword arguments, for each call."""
    for call in (node for node in _parse_program_files(folder) if isinstance(node, ast.Call)):
        yield (
            ast.unparse(call.func).rpartition(".")[2],
            {keyword.arg: ast.unparse(keyword.value) for keyword in call.keywords},
        )


def serves_static_files(folder: Path) -> bool:
    """Whether a ``Web`` may have ``static`` files."""
    return _may_pass_argument(folder, "static", "Web")


def has_routes(folder: Path) -> bool:
    """Whether the program may declare an Ingress or an HTTPRoute."""
    names_route = uses_name(folder, "Ingress") or uses_name(folder, "HTTPRoute")
    return names_route or _may_pass_argument(folder, "host", "Web", "Flower")


def _may_pass_argument(folder: Path, argument: str, *classes: str) -> bool:
    """Whether a call of one of the classes has the keyword argument, or ``**`` arguments that may contain it."""
    imports = (node for node in _parse_program_files(folder) if isinstance(node, ast.alias))
    names = {*classes, *(node.asname for node in imports if node.name in classes)}
    return any(callee in names and keywords.keys() & {argument, None} for callee, keywords in find_calls(folder))


def required_autoscalers(folder: Path) -> set[str]:
    """Returns ``hpa`` if a ``Web`` may have a ``Scale``, and ``keda`` if a ``Worker`` may."""
    if not uses_name(folder, "Scale"):
        return set()
    calls = list(find_calls(folder))
    web_replicas = [keywords.get("replicas", "1") for callee, keywords in calls if callee == "Web"]
    all_scales = sum(callee == "Scale" for callee, _ in calls)
    web_scales = sum("Scale(" in code for code in web_replicas)
    needed = set()
    if not all(code.isdecimal() for code in web_replicas):
        needed.add("hpa")
    if web_scales == 0 or web_scales != all_scales:
        needed.add("keda")
    return needed


def _parse_program_files(folder: Path) -> list[ast.AST]:
    """Returns the syntax nodes of the program's Python files, without those in subfolders.

    Raises ``CliError`` for a syntax error, unless nothing imports the file, in which case Pulumi ignores it too.
    """
    main = folder / read_stack_file(folder / "Pulumi.yaml").get("main", ".")
    nodes: list[ast.AST] = []
    errors: dict[Path, CliError] = {}
    for file in [main] if main.is_file() else sorted(main.glob("[!.]*.py")):
        code = file.read_bytes()
        # For UTF-16, Python's own error mentions only "null bytes".
        if b"\0" in code:
            errors[file] = EncodingError(file)
            continue
        try:
            nodes += ast.walk(ast.parse(code, file))
        except SyntaxError as error:
            errors[file] = CliError(f"{file}, line {error.lineno or 1}: {error.msg}")
    for file, failure in errors.items():
        if file == main or file.stem in {"__main__", *_list_imported_names(nodes)}:
            raise failure
    return nodes


def _list_imported_names(nodes: list[ast.AST]) -> Iterator[str]:
    """Yields each part of each name in an import statement."""
    for node in nodes:
        if isinstance(node, ast.alias):
            yield from node.name.split(".")
        elif isinstance(node, ast.ImportFrom) and node.module:
            yield from node.module.split(".")
