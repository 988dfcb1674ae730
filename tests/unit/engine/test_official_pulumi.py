"""Tests which Pulumi installation is used. The engine is a script that responds like the real one."""

import pwd
from pathlib import Path
from types import SimpleNamespace

import pytest

from eco2._base.errors import CliError
from eco2._base.paths import Checkout
from eco2._cli.preview.planning import ensure_pulumi_programs
from eco2._engine.official_pulumi import LANGUAGE_HOST, has_official_pulumi, install_kubernetes_plugin
from eco2._engine.workspace import Workspace
from lab.builder import substitutes

PLUGIN = Path("plugins/resource-kubernetes-v4.34.2/pulumi-resource-kubernetes")


def install(home: Path, version: str = "v3.250.0", download: str = f': >"$PULUMI_HOME/{PLUGIN}"') -> None:
    program = home / "bin" / "pulumi"
    program.write_text(f'#!/bin/sh\nif [ "$1" = version ]; then echo {version}; else {download}; fi\n')
    program.chmod(0o755)


@pytest.fixture
def home(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Sets up a PULUMI_HOME without plugins, and a PATH that contains only the engine."""
    (tmp_path / "bin").mkdir()
    install(tmp_path)
    monkeypatch.setenv("PATH", str(tmp_path / "bin"))
    monkeypatch.setenv("PULUMI_HOME", str(tmp_path))
    (tmp_path / PLUGIN).parent.mkdir(parents=True)
    return tmp_path


def test_fresh_pulumi_gets_its_plugin_and_nothing_is_built(home: Path) -> None:
    assert not has_official_pulumi(), "the lab did not choose its own Pulumi"
    assert ensure_pulumi_programs(Checkout.locate_current()) == {}
    assert has_official_pulumi()


def test_installed_plugin_is_not_downloaded(home: Path) -> None:
    (home / PLUGIN).touch(mode=0o755)
    install(home, download="exit 1")
    assert ensure_pulumi_programs(Checkout.locate_current()) == {}


def test_plugin_lookup_ignores_home_variable(home: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (home / ".pulumi" / PLUGIN).parent.mkdir(parents=True)
    (home / ".pulumi" / PLUGIN).touch(mode=0o755)
    monkeypatch.delenv("PULUMI_HOME")
    monkeypatch.setenv("HOME", str(home / "other"))
    monkeypatch.setattr(pwd, "getpwuid", lambda _: SimpleNamespace(pw_dir=str(home)))
    assert has_official_pulumi()


def test_failed_download_reports_cause_and_fix(home: Path) -> None:
    install(home, download="echo no such host >&2; exit 1")
    with pytest.raises(CliError, match=r"(?s)no such host.*--file FILE"):
        install_kubernetes_plugin()


@pytest.mark.parametrize(
    ("version", "message"), [("v3.99.0", "is version 3.99.0"), ("", "does not report its version")]
)
def test_old_pulumi_is_reported_and_skipped(
    home: Path, version: str, message: str, capsys: pytest.CaptureFixture[str]
) -> None:
    (home / PLUGIN).touch(mode=0o755)
    install(home, version)
    with pytest.raises(CliError, match=r"(?s)faster.*Pulumi 3\.238 or later from https://.*Go is missing"):
        ensure_pulumi_programs(Checkout.locate_current())
    assert capsys.readouterr().out.count(message) == 1


@pytest.mark.parametrize("is_built", [False, True])
def test_installation_is_advised_before_pulumi_is_compiled(home, monkeypatch, capsys, is_built) -> None:
    (home / "bin" / "pulumi").unlink()
    monkeypatch.setattr(substitutes, "find_go_problems", lambda *_: [])
    monkeypatch.setattr(substitutes, "is_pulumi_built", lambda _: is_built)
    monkeypatch.setattr(substitutes, "ensure_pulumi", lambda _: {"printed before": capsys.readouterr().out})
    printed = ensure_pulumi_programs(Checkout.locate_current())["printed before"]
    assert ("faster than compiling it: get Pulumi 3.238 or later from https://" in printed) != is_built


def test_lab_engine_is_not_treated_as_official(home: Path) -> None:
    (home / "bin" / LANGUAGE_HOST).symlink_to(Checkout.locate_current().lab / "pulumi" / "bin" / LANGUAGE_HOST)
    install_kubernetes_plugin()
    assert not (home / PLUGIN).exists()
    (home / PLUGIN).touch(mode=0o755)
    assert not has_official_pulumi(), "the lab's Pulumi was mistaken for the official one"


def test_aws_gets_the_stand_in_even_beside_its_real_plugin(home: Path) -> None:
    real = home / "plugins" / "resource-aws-v7.51.1" / "pulumi-resource-aws"
    real.parent.mkdir()
    for plugin in (real, home / PLUGIN):
        plugin.touch(mode=0o755)
    checkout = Checkout(Checkout.locate_current().root, other_scratch=home / "scratch")
    Workspace(checkout, "prod", {}).install_engine_and_plugins(["kubernetes", "aws"])
    assert [link.resolve() for link in checkout.programs.iterdir()] == [checkout.lab / "pulumi" / "bin" / real.name]
