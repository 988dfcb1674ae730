"""Tests how setup, previews and pin determine from a stack file which manifests the program reads."""

import pytest

from eco2._cli import program
from eco2._cli.manifests import required_manifest_keys
from infra.library.kubernetes.manifests import Manifest
from infra.services.stack import verify_manifests
from tests.common.cli.check_results import Stacks

HA_SETTINGS = {"highAvailability": "true"}


@pytest.mark.parametrize(
    "values",
    [
        {},
        {"rabbitmqOperators": "shared"},
        {"rabbitmqOperators": "existing"},
        {"rabbitmqExisting": "mq", "rabbitmqExistingNamespace": "mq"},
        {"monitoringOperator": "false"},
        HA_SETTINGS,
        HA_SETTINGS | {"postgresOperator": "existing"},
        HA_SETTINGS | {"postgresHost": "db.example.com"},
        HA_SETTINGS | {"awsClusterName": "shop", "rdsInstanceClass": "db.t4g.small"},
    ],
    ids=lambda values: ",".join(values),
)
def test_commands_expect_the_manifests_that_the_program_verifies(
    stack: Stacks, values: dict[str, str], monkeypatch: pytest.MonkeyPatch
) -> None:
    verified: list[str] = []
    monkeypatch.setattr(Manifest, "verified", lambda manifest: verified.append(manifest.key))
    chosen = stack("prod").with_settings(values)
    verify_manifests(program.load_settings(chosen))
    assert required_manifest_keys(chosen) == verified
