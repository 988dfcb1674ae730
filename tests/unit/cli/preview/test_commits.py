"""Tests how a base is found in Git and exported."""

from pathlib import Path

import pytest

from eco2._base.errors import CliError
from eco2._base.processes import run
from eco2._cli.preview.commits import Commit
from tests.common.platforms import needs_git

pytestmark = needs_git


@pytest.fixture
def project(tmp_path: Path) -> Path:
    folder = tmp_path / "repository" / "배포 files"
    folder.mkdir(parents=True)
    run(["git", "init", ".."], cwd=folder)
    (folder / ".gitattributes").write_text("* export-ignore\n")
    for text in ("first", "second"):
        (folder / "file").write_text(text)
        run(["git", "add", "."], cwd=folder)
        run(["git", "-c", "user.name=test", "-c", "user.email=test@example.com", "commit", "-m", text], cwd=folder)
    return folder


def test_export_leaves_the_index_and_working_tree_unchanged(project: Path, tmp_path: Path) -> None:
    assert Commit.resolve_ref(project, "HEAD^").export_files(tmp_path / "base") == []
    assert (tmp_path / "base" / project.name / "file").read_text() == "first"
    assert not run(["git", "status", "--short"], cwd=project)


def test_program_of_the_base_sees_its_own_commit(project: Path, tmp_path: Path) -> None:
    run(["git", "tag", "v1", "HEAD^"], cwd=project)
    commit = Commit.resolve_ref(project, "HEAD^")
    commit.export_files(base := tmp_path / "base")
    commit.attach_history(base)
    assert run(["git", "describe", "--tags", "--dirty"], cwd=base / project.name) == "v1\n"


@pytest.mark.parametrize("ref", ["mian", "", "--all", "HEAD^..HEAD"])
def test_unknown_ref_is_rejected(project: Path, ref: str) -> None:
    with pytest.raises(CliError, match="Git knows no commit"):
        Commit.resolve_ref(project, ref)


def test_shallow_clone_is_told_to_fetch(project: Path, tmp_path: Path) -> None:
    run(["git", "clone", "--depth=1", project.parent.as_uri(), tmp_path / "clone"])
    with pytest.raises(CliError, match=r"shallow clone.*git fetch"):
        Commit.resolve_ref(tmp_path / "clone", "HEAD^")


def test_ref_without_a_merge_base_is_used_with_a_note(project: Path) -> None:
    newest = Commit.resolve_ref(project, "HEAD")
    run(["git", "checkout", "--orphan", "unrelated"], cwd=project)
    commit = Commit.resolve_ref(project, newest.sha)
    assert (commit.sha, newest.note) == (newest.sha, "")
    assert "no merge base" in commit.note


def test_folder_without_a_repository_is_rejected(tmp_path: Path) -> None:
    with pytest.raises(CliError, match="needs a Git repository"):
        Commit.resolve_ref(tmp_path, "main")
