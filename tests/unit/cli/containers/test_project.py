"""Tests that each folder gets its own Compose project and keeps it."""

import hashlib
import shutil
from dataclasses import dataclass, field
from pathlib import Path

import pytest

from app.definitions import hash_password
from eco2._base.errors import CliError
from eco2._base.paths import Checkout
from eco2._cli.containers import project, variables
from eco2._cli.containers.compose import Compose


@dataclass(kw_only=True)
class FakeEngine(Compose):
    """A fake engine with volumes, and with containers that belong to one folder."""

    volumes: list[str] = field(default_factory=list)
    running_in: Path | None = None

    def prepare_images(self): ...

    def create_containers(self) -> None: ...

    def run_engine(self, *words: str, stdin: str | None = None) -> str:
        match words:
            case ("volume", "create", name):
                self.volumes.append(name)
            case ("ps", *_):
                return "id" if self.running_in else ""
            case ("inspect", *_):
                return f"{self.running_in}\n"
        return "\n".join(self.volumes)


@pytest.fixture(autouse=True)
def last_started_with_the_password_first(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv(project.NAME, raising=False)
    monkeypatch.setattr(project, "_read_broker_users", lambda *_: [{"password_hash": hash_password("first", b"salt")}])


def checkout(folder: Path, password: str = "") -> Path:
    """Creates a checkout. With a password, it looks like one from a release that did not store a project name."""
    folder.mkdir(parents=True)
    (folder / "compose.yaml").write_text("# A comment.\nname: eco2\n")
    if password:
        (folder / ".env").write_text(f"REDIS_PASSWORD={password}\nRABBITMQ_PASSWORD_SCAN_API={password}\n")
    return folder


def project_name(folder: Path, volumes: list[str] | None = None, running_in: Path | None = None) -> str:
    checkout = Checkout(folder)
    project.resolve_project_name(
        FakeEngine(engine="", command=(), checkout=checkout, volumes=volumes or [], running_in=running_in)
    )
    return variables.read_variables(folder / ".env")[project.NAME]


def test_same_named_clones_get_distinct_stable_projects(tmp_path: Path) -> None:
    folders = [checkout(tmp_path / parent / "Eco2 비동기's") for parent in "ab"]
    names = [project_name(folder, ["eco2_postgres"]) for folder in folders]
    assert len({*names, "eco2"}) == 3
    assert [project_name(folder) for folder in folders] == names
    (tmp_path / "link").symlink_to(folders[0])
    assert project_name(tmp_path / "link") == names[0]


def test_project_follows_moved_checkout(tmp_path: Path) -> None:
    name = project_name(checkout(tmp_path / "old"))
    (tmp_path / "old").rename(tmp_path / "new")
    assert project_name(checkout(tmp_path / "old")) != name
    assert project_name(tmp_path / "new") == name


def test_copy_gets_another_project(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    name = project_name(checkout(tmp_path / "first"))
    shutil.copytree(tmp_path / "first", tmp_path / "copy")
    assert project_name(tmp_path / "copy") != name
    assert f"a copy of {tmp_path / 'first'}" in capsys.readouterr().err
    assert name not in (tmp_path / "copy" / ".env").read_text()
    assert project_name(tmp_path / "first") == name


@pytest.mark.parametrize(("deleted", "keeps"), [(project.OWNER, True), (project.NAME, False)])
def test_copy_without_original_asks_user_to_choose(deleted: str, keeps: bool, tmp_path: Path) -> None:
    name = project_name(checkout(tmp_path / "first", "first"))
    copy = shutil.copytree(tmp_path / "first", tmp_path / "copy")
    (tmp_path / "first").rename(tmp_path / "moved")
    with pytest.raises(CliError, match=f"delete the line {deleted} "):
        project_name(copy)
    lines = (copy / ".env").read_text().splitlines(keepends=True)
    (copy / ".env").write_text("".join(line for line in lines if not line.startswith(deleted)))
    assert (project_name(copy, ["eco2_postgres"]) == name) == keeps


def test_custom_project_name_is_kept(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    project_name(checkout(tmp_path / "first"))
    copy = shutil.copytree(tmp_path / "first", tmp_path / "copy")
    with (copy / ".env").open("a") as file:
        file.write(f"{project.NAME}=mine\n")
    assert project_name(copy) == "mine"
    monkeypatch.setenv(project.NAME, "for-once")
    assert project_name(copy) == "mine"


@pytest.mark.parametrize("running", [False, True])
def test_shared_project_stays_with_last_started_checkout(running: bool, tmp_path: Path) -> None:
    first = checkout(tmp_path / "first", "first")
    other = checkout(tmp_path / "other", "other")
    volumes = ["eco2_postgres"]
    running_in = first if running else None
    assert project_name(other, volumes, running_in) != "eco2"
    assert project_name(first, volumes, running_in) == "eco2"


def test_only_one_identical_copy_keeps_project(tmp_path: Path) -> None:
    first, second, third = (checkout(tmp_path / name, "first") for name in "abc")
    volumes = ["eco2_postgres"]
    assert project_name(second, volumes, running_in=first) != "eco2"
    assert project_name(first, volumes) == "eco2"
    assert project_name(third, volumes) != "eco2"


def test_installed_command_folder_keeps_private_project(tmp_path: Path) -> None:
    folder = checkout(tmp_path / "My Shop", "first")
    before = f"eco2-my-shop-{hashlib.sha256(bytes(folder)).hexdigest()[:6]}"
    for location in (folder, tmp_path / "moved"):
        folder.rename(location)
        installed = Checkout(Path("/package"), called_in=location)
        engine = FakeEngine(engine="", command=(), checkout=installed, volumes=[f"{before}_postgres"])
        project.resolve_project_name(engine)
        assert engine.compose_variables[project.NAME] == before
        assert project.NAME not in variables.read_variables(location / ".env")
