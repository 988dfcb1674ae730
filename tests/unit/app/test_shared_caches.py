"""No cache in the application lets each thread build its own copy of a shared index or client."""

import ast

import pytest

from tests.common.stacks import ROOT


def has_unlocked_cache(source: str) -> bool:
    """A bounded ``lru_cache`` on a function with arguments is allowed, because it holds many small results."""
    for node in ast.walk(ast.parse(source)):
        match node:
            case ast.ImportFrom(module="functools") if any(alias.name == "cache" for alias in node.names):
                return True
            case ast.Attribute(value=ast.Name(id="functools"), attr="cache"):
                return True
            case ast.FunctionDef():
                decorators = " ".join(map(ast.unparse, node.decorator_list))
                if "lru_cache" in decorators and ("None" in decorators or not ast.unparse(node.args)):
                    return True
    return False


def test_application_has_no_unlocked_cache() -> None:
    sources = {file: file.read_text(encoding="utf-8") for file in (ROOT / "app").rglob("*.py")}
    unlocked = [str(file) for file, source in sources.items() if "cache" in source and has_unlocked_cache(source)]
    assert not unlocked, "use app.runtime.caching.cache in these files"


@pytest.mark.parametrize(
    "source",
    [
        "from functools import cache, partial",
        "@functools.cache\ndef build_index(): ...",
        "@lru_cache(maxsize=1)\ndef build_index(): ...",
        "@lru_cache(maxsize=None)\ndef build_index(language): ...",
    ],
)
def test_unlocked_cache_is_detected(source: str) -> None:
    assert has_unlocked_cache(source)
