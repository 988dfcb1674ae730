"""Tests that a project's files are read as Git, Docker, pip and Pulumi read them, or are refused."""

import subprocess
import sys

import pytest

from eco2._base.errors import CliError
from eco2._base.paths import Checkout
from eco2._project.build_context import hash_build_context
from eco2._project.dockerfile import DockerfileSources
from eco2._project.project import create_project
from eco2._project.requirements import PACK

CHECKOUT = Checkout.locate_current()


@pytest.mark.parametrize("name", [".gitignore", ".dockerignore"])
def test_init_refuses_utf16_ignore_file_and_writes_nothing(tmp_path, name):
    content = "secrets/\r\n".encode("utf-16")
    (tmp_path / name).write_bytes(content)
    with pytest.raises(CliError, match=f"{name} is not UTF-8"):
        create_project(CHECKOUT, tmp_path, "celery", name="shop", app="shop.tasks:app")
    assert {file.name: file.read_bytes() for file in tmp_path.iterdir()} == {name: content}


@pytest.mark.parametrize("encoding", ["utf-8-sig", "cp949"])
def test_init_appends_to_ignore_file_saved_on_windows(tmp_path, encoding):
    content = "# 비밀\r\nsecrets/".encode(encoding)
    file = tmp_path / ".gitignore"
    file.write_bytes(content)
    create_project(CHECKOUT, tmp_path, "celery", name="shop")
    assert file.read_bytes().startswith(content + b"\n")
    assert len(file.read_bytes().splitlines()) > 2


@pytest.mark.parametrize("name", [".dockerignore", "Dockerfile"])
def test_build_refuses_utf16(tmp_path, name):
    (tmp_path / "Dockerfile").write_text("FROM scratch\nCOPY . .\n")
    (tmp_path / name).write_text("# Saved by PowerShell\n", "utf-16")
    with pytest.raises(CliError, match=f"{name} is not UTF-8"):
        hash_build_context(tmp_path, tmp_path / "Dockerfile")


def test_dockerfile_may_have_byte_order_mark_and_crlf(tmp_path):
    file = tmp_path / "Dockerfile"
    file.write_text("FROM scratch\nCOPY a \\\n  b /app/\n", "utf-8-sig", newline="\r\n")
    assert DockerfileSources(tmp_path, file).patterns == ["a", "b"]


@pytest.fixture
def project(tmp_path):
    create_project(CHECKOUT, tmp_path, "celery", name="shop")
    (tmp_path / "stacks" / "requirements.txt").write_text("# café\nrequests\n", "utf-8")
    return tmp_path


def save_on_windows(file, encoding):
    file.write_text(file.read_text("utf-8"), encoding, newline="\r\n")


def read_files(folder):
    return {file: file.read_bytes() for file in folder.rglob("*") if file.is_file()}


def run_update(folder):
    command = [sys.executable, "-m", "eco2", "init", "--update", folder]
    return subprocess.run(command, cwd=CHECKOUT.root, capture_output=True, text=True, check=False)


@pytest.mark.parametrize("name", ["Pulumi.yaml", PACK, ".gitignore", ".dockerignore"])
def test_update_refuses_utf16_and_writes_nothing(project, name):
    save_on_windows(project / name, "utf-16")
    before = read_files(project)
    result = run_update(project)
    assert result.returncode == 1
    assert result.stderr == f"error: {project / name} is not UTF-8: save it in that encoding\n"
    assert read_files(project) == before


def test_update_refuses_requirements_in_two_encodings_and_writes_nothing(project):
    (project / "stacks" / "requirements.txt").write_bytes(b"requests\n" + "redis\r\n".encode("utf-16-le"))
    before = read_files(project)
    assert "requirements.txt is not UTF-8" in run_update(project).stderr
    assert read_files(project) == before


def test_update_accepts_what_pip_and_pulumi_read(project):
    for name in ("Pulumi.yaml", PACK, "stacks/__main__.py", ".gitignore", ".dockerignore"):
        save_on_windows(project / name, "utf-8-sig")
    for name in ("Pulumi.dev.yaml", "stacks/requirements.txt"):
        save_on_windows(project / name, "utf-16")
    result = run_update(project)
    assert result.returncode == 0, result.stderr
    [wheel] = project.glob("stacks/*.whl")
    expected = f"# café\r\nrequests\r\n./{wheel.name}\r\n"
    assert (project / "stacks" / "requirements.txt").read_bytes() == expected.encode("utf-16")
