"""The installed package runs the application in an empty folder, without this checkout."""

import os
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.common.package import Tool, built_wheel
from tests.containers.application import free_ports, instance_name


@pytest.fixture
def package(tmp_path_factory: pytest.TempPathFactory, monkeypatch: pytest.MonkeyPatch) -> Iterator[Tool]:
    own = free_ports(instance_name("package"))
    for name, port in zip(("API_PORT", "MANAGEMENT_PORT"), own, strict=False):
        monkeypatch.setenv(name, str(port))
    own.close()
    place = tmp_path_factory.mktemp("package")
    installed = Tool(place, built_wheel(place))
    yield installed
    installed.typed("eco2 stop --data delete")


def test_a_photo_is_answered_by_what_an_empty_folder_runs(package: Tool) -> None:
    *_, address, line = package.typed("eco2 run").stdout.splitlines()
    assert address == f"API http://localhost:{os.environ['API_PORT']}"
    assert "Reward: " in package.typed(f"LANGUAGE=en {line}").stdout
    logs = package.typed("eco2 logs scan-api")
    assert '"accepted"' in logs.stdout + logs.stderr


@pytest.mark.privileged
def test_it_writes_the_bill_of_materials(tmp_path: Path) -> None:
    package = Tool(tmp_path, built_wheel(tmp_path))
    package.typed("eco2 sbom --out app.cdx.json")
    assert "pkg:pypi/celery@" in (package.folder / "app.cdx.json").read_text()
