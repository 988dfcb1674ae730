"""Renders both stacks as `make render` does. This needs the engine, but no lab."""

from pathlib import Path

import pytest

from tests.render.rendering import render

STACKS = ("dev", "prod")


@pytest.fixture(scope="session")
def trees(tmp_path_factory: pytest.TempPathFactory) -> dict[str, Path]:
    """Returns the rendered directories by stack."""
    found = {stack: tmp_path_factory.mktemp("rendered") / stack for stack in STACKS}
    for stack, out in found.items():
        result = render(stack, out)
        assert result.returncode == 0, result.stdout + result.stderr
    return found


@pytest.fixture(params=STACKS)
def tree(request: pytest.FixtureRequest, trees: dict[str, Path]) -> Path:
    """Provides each stack's directory in turn."""
    return trees[request.param]
