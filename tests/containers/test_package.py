"""The installed package runs the application in an empty folder, without this checkout."""

import os
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.common.package import UvTool, build_wheel
from tests.containers.support.application import free_ports, instance_name

pytestmark = pytest.mark.long


@pytest.fixture
def package(tmp_path_factory: pytest.TempPathFactory, monkeypatch: pytest.MonkeyPatch) -> Iterator[UvTool]:
    ports = free_ports(instance_name("package"))
    for name, port in zip(("API_PORT", "MANAGEMENT_PORT"), ports, strict=False):
        monkeypatch.setenv(name, str(port))
    ports.close()
    base_dir = tmp_path_factory.mktemp("package")
    installed = UvTool(base_dir, build_wheel(base_dir))
    yield installed
    installed.run_shell("eco2 stop --data delete")


def test_installed_package_scans_photo_in_empty_folder(package: UvTool) -> None:
    *_, address, line = package.run_shell("eco2 run").stdout.splitlines()
    assert address == f"API http://localhost:{os.environ['API_PORT']}"
    assert "Reward: " in package.run_shell(f"LANGUAGE=en {line}").stdout
    logs = package.run_shell("eco2 logs scan-api")
    assert '"accepted"' in logs.stdout + logs.stderr


@pytest.mark.privileged
def test_installed_package_writes_sbom(tmp_path: Path) -> None:
    package = UvTool(tmp_path, build_wheel(tmp_path))
    package.run_shell("eco2 sbom --out app.cdx.json")
    assert "pkg:pypi/celery@" in (package.folder / "app.cdx.json").read_text()
