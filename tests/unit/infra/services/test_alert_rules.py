"""Tests the alert rules with promtool, on series that span half an hour to three days.

``make test-cluster`` fetches promtool.
"""

from pathlib import Path

import pytest
import yaml

from tests.common.infra.alert_cases import CASES, promtool, run_alert_case, spec
from tests.common.recording import Recording


@pytest.mark.privileged
def test_promtool_accepts_rules(each_stack: Recording, tmp_path: Path) -> None:
    file = tmp_path / "rules.yaml"
    file.write_text(yaml.safe_dump(spec(each_stack)))
    promtool("check", "rules", "--lint=all", "--lint-fatal", str(file))


def test_every_alert_has_firing_and_silent_case(dev: Recording) -> None:
    names = {rule["alert"] for group in spec(dev)["groups"] for rule in group["rules"] if "alert" in rule}
    fired = {case.alert for case in CASES.values() if case.fires}
    silent = {case.alert for case in CASES.values() if case.silent}
    assert fired == silent == names


@pytest.mark.privileged
@pytest.mark.parametrize("name", CASES)
def test_alert_fires_only_when_expected(name: str, dev: Recording, tmp_path: Path) -> None:
    run_alert_case(CASES[name], spec(dev)["groups"], tmp_path)
