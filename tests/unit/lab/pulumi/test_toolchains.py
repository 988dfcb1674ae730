"""Tests that the lab's language host selects the same environment as the official one."""

import subprocess
import sys
from pathlib import Path

import pytest

from eco2._base.errors import CliError
from lab.pulumi.toolchains import Pip, Poetry, Uv, resolve_toolchain


def test_parent_lock_file_selects_default_toolchain(tmp_path):
    root = tmp_path / "deploy"
    program = tmp_path / "deploy" / "stacks"
    assert resolve_toolchain(root, program, {}) == Pip(program, None)
    (tmp_path / "poetry.lock").touch()
    assert resolve_toolchain(root, program, {"virtualenv": "own"}) == Poetry(program, None)
    (tmp_path / "uv.lock").touch()
    assert resolve_toolchain(root, program, {}) == Uv(program, tmp_path / ".venv")
    assert resolve_toolchain(root, program, {"virtualenv": "own"}) == Uv(program, root / "own")
    assert resolve_toolchain(root, program, {"toolchain": "pip", "virtualenv": "own"}) == Pip(program, root / "own")


def test_pip_policy_pack_requires_virtualenv(tmp_path):
    with pytest.raises(CliError, match="venv is not a virtual environment"):
        resolve_toolchain(tmp_path, tmp_path, {"toolchain": "pip"}, is_plugin=True).start("-c", "pass")


@pytest.mark.parametrize("options", [{"toolchain": "conda"}, {"virtualenv": True}])
def test_invalid_toolchain_option_is_rejected(tmp_path, options):
    with pytest.raises(CliError, match=f"option {next(iter(options))} is"):
        resolve_toolchain(tmp_path, tmp_path, options)


def test_virtualenv_without_pip_is_rejected(tmp_path):
    subprocess.run([sys.executable, "-m", "venv", "--without-pip", tmp_path / "own"], check=True)
    toolchain = resolve_toolchain(tmp_path, tmp_path, {"virtualenv": "own"})
    toolchain.ensure_environment()
    with pytest.raises(CliError, match="has no pip"):
        toolchain.list_packages()


def test_uv_uses_parent_project_environment(tmp_path, monkeypatch):
    monkeypatch.setenv("PATH", str(Path(sys.executable).parent))
    monkeypatch.setenv("UV_OFFLINE", "true")
    monkeypatch.setenv("UV_PYTHON", str(Path(sys.executable).resolve()))
    (tmp_path / "pyproject.toml").write_text('[project]\nname = "theirs"\nversion = "1"\n')
    (tmp_path / "deploy").mkdir()
    subprocess.run(["uv", "lock"], cwd=tmp_path, check=True)
    toolchain = resolve_toolchain(tmp_path / "deploy", tmp_path / "deploy", {})
    toolchain.ensure_environment()
    assert toolchain.evaluate_expression("sys.prefix") == str(tmp_path / ".venv")


@pytest.mark.parametrize("name", ["pip", "poetry"])
def test_program_runs_in_an_activated_environment(tmp_path, monkeypatch, name):
    (poetry := tmp_path / "poetry").write_text(f"#!/bin/sh\necho '{sys.prefix}'\n")
    poetry.chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path))
    toolchain = resolve_toolchain(tmp_path, tmp_path, {"toolchain": name, "virtualenv": sys.prefix})
    script = "import os; print(*map(os.getenv, ('VIRTUAL_ENV', 'PATH', 'PYTHONHOME')))"
    child = toolchain.start("-c", script, variables={"PATH": "/bin", "PYTHONHOME": "/missing"}, stdout=subprocess.PIPE)
    assert child.communicate()[0].decode() == f"{sys.prefix} {sys.prefix}/bin:/bin None\n"
