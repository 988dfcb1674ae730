"""Tests that the test tools install without a compiler, or that the user gets an error before the install."""

import subprocess
import sys

import pytest

from eco2._base.paths import Checkout
from lab import wheels


@pytest.mark.parametrize(
    ("version", "system", "machine", "advice"),
    [((3, 16), "Linux", "x86_64", "PYTHON=python3.15"), ((3, 13), "Darwin", "x86_64", "Intel Macs")],
)
def test_unsupported_python_is_refused(version, system, machine, advice):
    assert advice in wheels.install_problem(version, system, machine)


@pytest.mark.parametrize("version", [(3, 11), (3, 15)])
def test_supported_python_is_accepted(version):
    assert not wheels.install_problem(version, "Linux", "x86_64")
    assert not wheels.install_problem(version, "Darwin", "arm64")


@pytest.mark.long
@pytest.mark.parametrize("target", ["x86_64-manylinux_2_36", "aarch64-apple-darwin"])
@pytest.mark.parametrize(
    "file", ["requirements.lock", "infra/requirements.lock", "eco2/_cli/containers/requirements.lock"]
)
def test_every_locked_package_has_a_wheel_for_the_newest_python(file, target, tmp_path, monkeypatch):
    monkeypatch.setenv("MACOSX_DEPLOYMENT_TARGET", "15.0")
    install = [sys.executable, "-m", "uv", "--system-certs", "pip", "install", "--dry-run", f"--target={tmp_path}"]
    python = ["--python-version={}.{}".format(*wheels.NEWEST_PYTHON), f"--python-platform={target}"]
    locked = [
        "--only-binary=:all:",
        "--no-deps",
        f"--requirement={Checkout.locate_current().root / file}",
    ]
    result = subprocess.run([*install, *python, *locked], capture_output=True, text=True, check=False)
    assert result.returncode == 0, result.stderr
