"""Tests which ``eco2:`` settings a program of the user's own may have."""

from collections.abc import Callable
from pathlib import Path

import pytest
import yaml
from eco2 import cluster_from_config

from infra.library.engine.errors import SettingsError
from tests.common.recording import record

Run = Callable[..., None]


@pytest.fixture
def run(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Run:
    """Runs a library program. ``added`` settings reach it from elsewhere than its stack's file."""
    monkeypatch.chdir(tmp_path)

    def run_program(code: str = "", declared: object = None, added: object = None, **settings: object) -> None:
        config = {f"eco2:{key}": value for key, value in settings.items()}
        (tmp_path / "Pulumi.yaml").write_text(yaml.safe_dump({"name": "eco2", "config": declared}))
        (tmp_path / "Pulumi.dev.yaml").write_text(yaml.safe_dump({"config": config}))
        (tmp_path / "__main__.py").write_text(code)
        record(cluster_from_config, config | (added or {}))

    return run_program


@pytest.mark.parametrize(
    ("name", "message"),
    [
        ("storageclass", r"is not a setting\. Did you mean eco2:storageClass\? To remove"),
        ("protectDate", r"is not a setting\. Did you mean eco2:protectData\? To remove"),
        ("teamName", r"is not a setting\. To remove"),
        ("backupUrl", r"has no effect.*backups=Backups"),
        ("rabbitmqReplicas", r"has no effect.*arguments of RabbitMQ"),
    ],
)
def test_unread_setting_is_refused(run: Run, name: str, message: str) -> None:
    with pytest.raises(SettingsError, match=f"eco2:{name} {message}.*pulumi config rm --stack dev eco2:{name}$"):
        run(**{name: "3"})


def test_unread_setting_of_the_project_is_refused(run: Run) -> None:
    with pytest.raises(SettingsError, match=r"eco2:teamName is not a setting\. Remove it from Pulumi\.yaml"):
        run(declared={"eco2:teamName": {"value": "blue"}})


def test_program_can_read_any_setting_itself(run: Run) -> None:
    code = """config.get('backupUrl'), config.require("teamName")"""
    run(code, backupUrl="s3://backups", teamName="blue")
    run(declared={"teamName": {"type": "string"}}, teamName="blue")
    with pytest.raises(SettingsError, match="backupEndpoint"):
        run(code, backupEndpoint="https://s3.example")


def test_program_that_loads_all_settings_is_refused_only_unknown_ones(run: Run) -> None:
    run("config = settings.load()", apiReplicas=2)
    with pytest.raises(SettingsError, match="apiReplica is not a setting"):
        run("config = settings.load()", apiReplica=2)


def test_setting_that_asks_for_nothing_is_accepted(run: Run) -> None:
    run(backupUrl="", monitoringOperator=False)


def test_setting_from_elsewhere_only_has_to_exist(run: Run) -> None:
    run(added={"eco2:clientCidrs": "10.0.0.0/8", "eco2:rolledBackTo": "shop:1"})
    with pytest.raises(SettingsError, match="clientCidr is not a setting"):
        run(added={"eco2:clientCidr": "10.0.0.0/8"})
