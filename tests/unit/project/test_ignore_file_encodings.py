"""Tests that ignore files are read as Git and Docker read them, or are refused."""

import pytest

from eco2._base.errors import CliError
from eco2._base.paths import Checkout
from eco2._project.build_context import hash_build_context
from eco2._project.project import create_project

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


def test_build_refuses_utf16_dockerignore(tmp_path):
    (tmp_path / "Dockerfile").write_text("FROM scratch\nCOPY . .\n")
    (tmp_path / ".dockerignore").write_text("secrets/\n", "utf-16")
    with pytest.raises(CliError, match="dockerignore is not UTF-8"):
        hash_build_context(tmp_path, tmp_path / "Dockerfile")
