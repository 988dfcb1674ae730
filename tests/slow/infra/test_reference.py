"""Tests that the component reference is generated from the code, and describes every public name and argument."""

import dataclasses
import importlib
import inspect
import re
import runpy

import pytest

from docs._generators import components, topology
from docs._generators.component_pages import PAGES
from infra import exports
from tests.common.clients import ROOT
from tests.common.recording import record
from tests.common.stacks import read_config, stack_config


def test_component_reference_is_up_to_date() -> None:
    committed = {file: file.read_text(encoding="utf-8") for file in (components.INDEX, *components.FOLDER.iterdir())}
    assert committed == components.render_pages(), "Run `make reference`."


def test_diagram_of_scan_queues_is_up_to_date() -> None:
    assert topology.PAGE.read_text(encoding="utf-8") == topology.render_page(), "Run `make reference`."


def test_each_public_name_is_on_exactly_one_page() -> None:
    assert sorted(name for page in PAGES for name in page.names.split()) == sorted(exports.__all__)


@pytest.mark.parametrize("page", PAGES, ids=lambda page: page.title)
def test_example_is_a_complete_program(page, tmp_path) -> None:
    (program := tmp_path / "example.py").write_text(page.example)
    own = {"slackUrl": "https://hooks.example/services/1"} if "slackUrl" in page.example else {}
    assert record(lambda: runpy.run_path(str(program)), stack_config("dev", **own)).of_kind("RabbitmqCluster")


def test_readme_shows_a_complete_program() -> None:
    [program] = re.findall(r"(?s)```python\n(.*?)```", (ROOT / "README.md").read_text())
    assert record(lambda: exec(program, {}), stack_config("dev")).of_kind("User")


def resize(width: int, height: int = 1) -> None:
    """Resizes.

    Args:
        width: The new width.
    """


@dataclasses.dataclass
class Size:
    """A size."""

    width: int
    """The width."""
    height: int = 1


@pytest.mark.parametrize("incomplete", [resize, Size])
def test_argument_without_a_description_is_an_error(incomplete, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(exports, "Resources", incomplete)
    monkeypatch.setattr(components, "PAGES", [dataclasses.replace(PAGES[0], names="Resources")])
    monkeypatch.setattr(components, "_infra_base_classes", lambda cls: [cls])
    with pytest.raises(ValueError, match=r"Resources does not describe height\."):
        components.render_pages()


def test_documented_settings_exist() -> None:
    listed = set(re.findall(r"`eco2:(\w+)`", "".join(components.render_pages().values())))
    assert listed
    assert listed <= read_config("Pulumi.yaml").keys()


def test_lower_level_signatures_match_reference() -> None:
    for name, module in components.LOWER_LEVEL.items():
        module_object = importlib.import_module(f"infra.library.{module}")
        assert list(inspect.signature(getattr(module_object, name)).parameters) == ["name", "args", "opts"]
        assert dataclasses.is_dataclass(getattr(module_object, f"{name}Args"))
