from pathlib import Path

import pytest
import yaml

from eco2._cli.preflight.settings import check_settings
from eco2._cli.stack import load_stack
from tests.common.cli import clusters


@pytest.mark.usefixtures("pulumi")
def test_settings_that_a_lab_adds_are_not_the_users_mistakes(tmp_path: Path) -> None:
    folder = clusters.project(tmp_path / "shop", "celery")
    own = {"eco2:rabbitmqReplicas": 3}
    (folder / "Pulumi.dev.yaml").write_text(yaml.safe_dump({"config": own}))
    lab_file = folder / ".lab" / "Pulumi.dev.yaml"
    lab_file.parent.mkdir()
    lab_file.write_text(yaml.safe_dump({"config": own | {"eco2:apiServiceType": "ClusterIP"}}))

    [finding] = check_settings(load_stack(folder, "dev", lab_file))

    assert "eco2:rabbitmqReplicas has no effect" in finding.text
