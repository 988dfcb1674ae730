"""Tests how the requirements of a comparison's side are read."""

from pathlib import Path

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from eco2._project.requirements_file import list_entries


@pytest.mark.parametrize(
    ("line", "name", "path", "is_editable"),
    [
        ("Pulumi_AWS[all]==7.1 \\\n  --hash=sha256:00  # pinned", "pulumi-aws", None, False),
        ("common @ git+https://git.example/common@v1", "common", None, False),
        ("-e git+https://git.example/common@v1#egg=common", "common", None, True),
        ("-e ../libs/common[all]", "", "../libs/common", True),
        ("--editable=libs", "", "libs", True),
        ("libs/common", "", "libs/common", False),
        ("common-1-py3-none-any.whl ; python_version > '3'", "", "common-1-py3-none-any.whl", False),
        ("common @ file:///opt/my%20libs", "common", "/opt/my libs", False),
    ],
)
def test_each_form_of_requirement_is_read(tmp_path: Path, line: str, name: str, path: str, is_editable: bool) -> None:
    (file := tmp_path / "requirements.txt").write_text(f"--no-index\r\nold; python_version < '3'\r\n{line}", "utf-16")
    [entry] = list_entries(file)
    assert (entry.name, entry.path, entry.is_editable) == (name, path and (tmp_path / path).resolve(), is_editable)


def test_included_files_are_followed_once(tmp_path: Path) -> None:
    (tmp_path / "a.txt").write_text("-r b.txt\n-c c.txt")
    (tmp_path / "b.txt").write_text("b\n-r a.txt")
    (tmp_path / "c.txt").write_text("c==1")
    assert [(entry.name, entry.is_constraint) for entry in list_entries(tmp_path / "a.txt")] == [
        ("b", False),
        ("c", True),
    ]


@settings(derandomize=True, deadline=None, database=None)
@given(
    st.lists(st.sampled_from(["-e", "-r", " ", "\n", "a", "==1", "./", "@", ";", "#egg=", "[", "file:", "://", "\\"]))
)
def test_any_text_gives_entries_from_its_lines(tmp_path_factory: pytest.TempPathFactory, parts: list[str]) -> None:
    (file := tmp_path_factory.getbasetemp() / "entries.txt").write_text(text := "".join(parts))
    assert len(list_entries(file)) <= len(text.splitlines())
