"""Installs the last commit as docs/how-to/check-a-topology.md says, and runs the page's commands and its job."""

import re
import shutil
from pathlib import Path

import yaml

from tests.common.clients import ROOT
from tests.preview.repository import Repository

PAGE = (ROOT / "docs" / "how-to" / "check-a-topology.md").read_text()
INSTALLATION = [
    "python3 -m venv ~/.eco2",
    "~/.eco2/bin/pip install --no-deps git+https://YOUR.HOST/eco2.git@COMMIT pyyaml",
]


def test_light_installation_checks_a_pull_request(tmp_path: Path) -> None:
    user = Repository(tmp_path / "shop")
    user.folder.mkdir()
    shutil.copy(ROOT / "examples" / "topologies" / "shop.json", user.folder / "definitions.json")
    user.write("deploy/topology.yaml", (ROOT / "tests" / "data" / "topology.yaml").read_text())
    user.write("deploy/kustomization.yaml", "resources: [topology.yaml]")
    commit = Repository(ROOT).shell("git rev-parse HEAD").strip()

    def run(command: str, *, fails: bool = False) -> str:
        script = " && ".join(["unset -f eco2", "export PATH=~/.eco2/bin:$PATH", command])
        script = script.replace("https://YOUR.HOST/eco2.git@COMMIT", f"{ROOT.as_uri()}@{commit}")
        return user.shell(script.replace("~", str(tmp_path)), fails=fails)

    [workflow] = re.findall(r"(?s)```yaml\n(.*?)```", PAGE)
    *installation, job = (step["run"] for step in yaml.safe_load(workflow)["jobs"]["topology"]["steps"][1:])
    assert installation == INSTALLATION
    run(" && ".join(installation))
    assert "::error file=" in run(job, fails=True)
    assert "4 queues" in run("eco2 check .", fails=True)
    assert "order.refunded" in run("eco2 check definitions.json --rabbitmq 4.3", fails=True)
    assert "1 accepted" in run("eco2 check definitions.json --accept no-route:invoices")
    run("eco2 check definitions.json --diagram > topology.mmd", fails=True)
    assert (user.folder / "topology.mmd").read_text().startswith("flowchart")
    assert "without --no-deps" in run("eco2 doctor 2>&1", fails=True)
    (user.folder / "definitions.json").unlink()
    assert "Found 0 mistakes and 0 advisories" in run(job)
    shutil.copytree(ROOT / "examples" / "topologies", user.folder / "examples" / "topologies")
    assert "[no-route:invoices]" in run("eco2 check examples/topologies/shop.json", fails=True)
