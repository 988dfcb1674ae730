"""Runs the code of docs/how-to/existing-program.md, and then changes such programs, in the real engine."""

import re
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.common.stacks import ROOT
from tests.preview.offline_stack import UP, OfflineStack, Result, offline_stack
from tests.preview.projects import WITHOUT_CHECKS

pytestmark = pytest.mark.long

PAGE = (ROOT / "docs" / "how-to" / "existing-program.md").read_text(encoding="utf-8")
PLATFORM, BLOG, UNIT_TEST = re.findall(r"(?s)```python\n(.*?)```", PAGE)
PREVIEW_WITH_POLICIES = f"preview --policy-pack={ROOT}/policies --policy-pack-config={ROOT}/policies/library.json"

SETUP = """
import pulumi_kubernetes as k8s
for key, value in UNSET.items():
    if "Manifest" in key:
        pulumi.runtime.set_config(f"eco2:{key}", value)
def on(name, **options):
    return pulumi.ResourceOptions(provider=k8s.Provider(name, kubeconfig="", render_yaml_to_directory=name), **options)
"""
UNKNOWN = "kubeconfig = image = hostname = unknown = k8s.core.v1.ConfigMap('new').id\n"
KNOWN = "kubeconfig, image, hostname = 'files', *map(pulumi.Output.from_input, ['r.example/shop:1', 'shop.example'])\n"


@pytest.fixture
def stack(tmp_path: Path) -> Iterator[OfflineStack]:
    with offline_stack(tmp_path, PULUMI_ERROR_OUTPUT_STRING="true") as created:
        yield created


def changes(result: Result) -> set[tuple[str, str]]:
    """Returns the operation and Pulumi name of each Kubernetes object that changes."""
    steps = (step for step in result.steps if step["op"] != "same" and step["type"].startswith("kubernetes:"))
    return {(step["op"], step["urn"].rpartition("::")[2]) for step in steps}


def test_unknown_kubeconfig_image_and_hostname_pass_the_policies(stack: OfflineStack) -> None:
    result = stack.run(PREVIEW_WITH_POLICIES, SETUP + UNKNOWN + PLATFORM)
    assert [found["message"] for found in result.violations if found["policyName"] != "limit-images-by-tag"] == []
    objects = [step for step in result.steps if "CeleryApp$" in step["urn"] and step["type"].startswith("kubernetes:")]
    assert any(step["type"].endswith(":Ingress") for step in objects)
    assert all("::cluster::" in step["provider"] for step in objects)


def test_unknown_namespaces_pass_the_mandatory_policies(stack: OfflineStack) -> None:
    program = """
cluster = replace(CLUSTER, prometheus_namespace=unknown, storage_class=unknown, api_cidrs=unknown)
common = dict(cluster=cluster, namespace=unknown)
bucket = eco2.Bucket(url=unknown, role_arn=unknown, endpoint=unknown)
eco2.CeleryApp(
    "shop", broker=eco2.RabbitMQ("mq", tls_ca=unknown, tls_secret=unknown, storage=unknown, **common),
    namespace=unknown, image=unknown, app="shop:app", env=unknown, secret_env=unknown, **PARTS,
    uses={"A": eco2.PostgreSQL("db", backups=eco2.Backups(bucket=bucket), **common), "B": eco2.Redis("r", **common)},
    egress=[eco2.Egress.addresses(unknown, unknown)], pod=eco2.Pod(pull_secrets=unknown, annotations=unknown),
    workers={"default": eco2.Worker(cpu=unknown, memory=unknown, options=[unknown], replicas=eco2.Scale(0, 2))},
)
"""
    assert ("create", "shop-worker-default") in changes(stack.run(PREVIEW_WITH_POLICIES, SETUP + UNKNOWN + program))


def test_app_takes_its_broker_from_another_stack(stack: OfflineStack) -> None:
    stack.run(UP, SETUP + KNOWN + PLATFORM.replace("kubeconfig=", "kubeconfig='', render_yaml_to_directory="))
    assert stack.pulumi("stack", "output", "url").strip() == "https://shop.example"
    stack.pulumi("stack", "init", "blog", "--no-select")
    result = stack.run(f"{PREVIEW_WITH_POLICIES} --stack=blog", BLOG.replace("/platform/", "/eco2/"))
    [vhost] = (step["new"]["inputs"] for step in result.steps if step["type"].endswith(":Vhost"))
    assert vhost["spec"]["rabbitmqClusterReference"] == {"name": "mq", "namespace": "mq"}


def test_documented_unit_test_passes(tmp_path: Path) -> None:
    (tmp_path / "test_shop.py").write_text(UNIT_TEST)
    subprocess.run([sys.executable, "-m", "pytest", "-q", tmp_path / "test_shop.py"], cwd=ROOT, check=True)


SHOP = """
def shop(name, opts=None, wrap=str, storage="10Gi", **arguments):
    common = dict(cluster=CLUSTER, opts=opts, storage=storage)
    stores = {
        "DB": eco2.PostgreSQL(f"{name}-db", namespace=wrap("db"), **common),
        "CACHE": eco2.Redis(f"{name}-cache", namespace=wrap("cache"), **common),
    }
    broker = eco2.RabbitMQ(f"{name}-mq", namespace=wrap("mq"), **common)
    eco2.CeleryApp(
        name, namespace=wrap("shop"), broker=broker, uses=stores, app="shop:app", opts=opts,
        image="registry.example/shop:1", **PARTS, **arguments,
    )
def region(name):
    opts, receivers = on(name), eco2.AlertReceivers(slack_url="https://slack.example")
    eco2.Monitoring(f"{name}-metrics", cluster=CLUSTER, receivers=receivers, replicas=2, opts=opts)
    shop(name, opts)
"""


def test_switch_between_values_and_outputs_changes_nothing(stack: OfflineStack) -> None:
    stack.run(UP, SETUP + SHOP + "shop('eu')")
    assert changes(stack.run(UP, SETUP + SHOP + "shop('eu', wrap=pulumi.Output.from_input)")) == set()
    assert changes(stack.run("preview", SETUP + SHOP + "shop('eu')")) == set()


def test_refusals_skip_unknown_values_and_hide_secret_ones(stack: OfflineStack) -> None:
    for size in ("10Gi", "20Gi"):
        stack.run(UP, SETUP + SHOP + f"shop('eu', storage={size!r})")
    stack.run("preview", SETUP + SHOP + UNKNOWN + "shop('eu', storage=unknown)")
    stack.run("preview", SETUP + SHOP + UNKNOWN + "shop('eu', storage='20Gi', wrap=lambda _: unknown)")
    for arguments, refusal in {
        "storage=pulumi.Output.from_input('15Gi')": "from 20Gi to 15Gi",
        "storage=pulumi.Output.secret('15Gi')": "from [secret] to [secret]",
        "wrap=lambda name: pulumi.Output.from_input(f'new-{name}')": "its data would be deleted",
    }.items():
        assert refusal in str(stack.run("preview", SETUP + SHOP + f"shop('eu', {arguments})", fails=True).diagnostics)


def test_released_program_can_add_a_cluster_and_remove_the_first(stack: OfflineStack) -> None:
    stack.run(UP, SETUP + SHOP + "region('eu')", root=WITHOUT_CHECKS.root)
    upgrade = changes(stack.run(UP, SETUP + SHOP + "region('eu'); region('us')"))
    # The policies of shared operators have had other names since that release.
    assert [name for operation, name in upgrade if operation == "delete" and "-system-" not in name] == []
    assert changes(stack.run(PREVIEW_WITH_POLICIES, SETUP + SHOP + "region('us'); region('eu')")) == set()
    removal = stack.run("preview", SETUP + SHOP + "region('us')")
    assert {step["op"] for step in removal.steps if "::us::" in step["provider"]} == {"same"}


def test_second_broker_and_database_keep_the_operators_without_the_first(stack: OfflineStack) -> None:
    program = """
opts = on("cluster")
for name in {}:
    eco2.RabbitMQ(f"{{name}}-mq", cluster=CLUSTER, opts=opts)
    eco2.PostgreSQL(f"{{name}}-db", cluster=CLUSTER, opts=opts)
"""
    stack.run(UP, SETUP + program.format(["first", "second"]))
    removal = changes(stack.run(UP, SETUP + program.format(["second"])))
    assert {(operation, "first" in name) for operation, name in removal} == {("delete", True)}
    stack.run("destroy --yes --skip-preview")


def test_protected_app_can_change_a_secret_with_its_own_provider(stack: OfflineStack) -> None:
    for value in ("old", "new"):
        result = stack.run(UP, SETUP + f"app(secret_env={{'KEY': {value!r}}}, opts=on('cluster', protect=True))")
    assert ("replace", "shop-worker-default") in changes(result)


def test_app_and_broker_may_render_to_different_folders(stack: OfflineStack) -> None:
    program = """
broker = eco2.RabbitMQ("mq", install_operators=False, opts=on("eu"))
eco2.CeleryApp("shop", broker=broker, image="r.example/shop:1", app="shop:app", opts=on("us"))
"""
    assert "cannot check whether they do" in str(stack.run("preview", SETUP + program).diagnostics)
