"""Runs the pack in the engine, on a program that creates its own cluster and declares resources of its own."""

import json
import os
import re
import subprocess
from collections.abc import Callable, Iterator
from dataclasses import replace
from typing import Any

import pytest

from eco2._base.paths import Checkout
from eco2._cli.preview.planning import ensure_pulumi_programs, scratch_checkout
from eco2._engine.workspace import Workspace
from tests.common.stacks import ROOT

pytestmark = pytest.mark.long

PROGRAM = """
import pulumi
import pulumi_kubernetes as k8s
from pulumi_aws import eks

from eco2 import CeleryApp, RabbitMQ, RedisResults, Worker

cluster = eks.Cluster("cluster", role_arn="arn:aws:iam::111122223333:role/eks", vpc_config={"subnet_ids": ["a"]})
provider = k8s.Provider("cluster", kubeconfig=cluster.endpoint)
opts = pulumi.ResourceOptions(provider=provider)

broker = RabbitMQ("mq", replicas=1, install_operators=False, opts=opts)
workers = {"default": Worker(queues=["celery"], replicas=2)}
CeleryApp("shop", broker=broker, image=cluster.arn, app="app:app", workers=workers, results=RedisResults(), opts=opts)

k8s.apiextensions.CustomResource("sqs", "sqs.services.k8s.aws/v1alpha1", "Queue", spec={}, opts=opts)
k8s.core.v1.Namespace("open", metadata={"name": "open"}, opts=opts)
for name, container in {
    "privileged": {"security_context": {"privileged": True}},
    "exempt": {"security_context": {"privileged": True}},
    "leaking": {"env": [{"name": "DSN", "value": pulumi.Output.secret("confidential")}]},
}.items():
    spec = {"template": {"spec": {"containers": [{"name": name, **container}]}}}
    k8s.apps.v1.DeploymentPatch(name, metadata={"name": name, "namespace": "tools"}, spec=spec, opts=opts)
"""

Preview = Callable[[dict[str, Any]], str]


@pytest.fixture(scope="module")
def failed_preview(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Preview]:
    """Provides a function that previews the program with additional policy settings, and returns the output."""
    project = tmp_path_factory.mktemp("project")
    (project / "Pulumi.yaml").write_text("name: shop\nruntime: python\n")
    (project / "__main__.py").write_text(PROGRAM)
    defaults = json.loads((ROOT / "policies" / "library.json").read_text())
    with scratch_checkout(Checkout(ROOT)) as place:
        workspace = Workspace(place, "dev", ensure_pulumi_programs(place))
        workspace.install_engine_and_plugins(["kubernetes", "aws"])
        replace(workspace.pulumi, folder=project).run("stack", "init", "--no-select")
        environment = {**os.environ, **workspace.pulumi.environment, "PYTHONPATH": str(ROOT)}

        def preview(settings: dict[str, Any]) -> str:
            (project / "rules.json").write_text(json.dumps(defaults | settings))
            command = ["pulumi", "preview", f"--policy-pack={ROOT / 'policies'}", "--policy-pack-config=rules.json"]
            done = subprocess.run(command, cwd=project, env=environment, capture_output=True, text=True, check=False)
            assert done.returncode != 0, done.stdout
            return done.stdout + done.stderr

        yield preview


def test_unknown_cluster_gets_only_real_violations(failed_preview: Preview) -> None:
    output = failed_preview({"forbid-privileges": {"exempt": {"Deployment tools/exempt": "It manages devices."}}})
    assert set(re.findall(r"\[mandatory\] +([\w-]+) +\(\S+ (\S+)\)", output)) == {
        ("forbid-privileges", "privileged"),
        ("forbid-literal-secrets", "leaking"),
        ("require-default-deny", "open"),
    }, output
    assert "Undecided" not in output
    assert "confidential" not in output


def test_misspelt_rule_and_setting_fail_the_preview(failed_preview: Preview) -> None:
    output = failed_preview({"all": "advisory", "require-probe": "disabled", "cover-workloads": {"close": []}})
    assert "Unknown rule 'require-probe'" in output
    assert "Unknown setting 'close' of cover-workloads" in output


def test_routing_file_runs_only_its_rules_and_those_with_an_exemption(failed_preview: Preview) -> None:
    routing = json.loads((ROOT / "policies" / "routing.json").read_text())
    output = failed_preview(routing | {"forbid-privileges": {"exempt": {"Deployment tools/exempt": "For devices."}}})
    found = re.findall(r"\[(mandatory|advisory)\] +([\w-]+) +\(\S+ (\S+)\)", output)
    assert found == [("mandatory", "forbid-privileges", "privileged")], output
