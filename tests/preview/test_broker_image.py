"""Without a setting, a new broker gets the newest RabbitMQ, and a deployed or rendered one keeps its series."""

import re
from collections.abc import Iterator
from pathlib import Path

import pytest

from infra.library.engine.resource_types import RABBITMQ_CLUSTER
from infra.library.rabbitmq.versions import NEWEST_IMAGE
from tests.common.manual import assert_readme_shows
from tests.common.releases import RELEASES
from tests.common.stacks import ROOT
from tests.preview.offline_stack import UP, OfflineStack, Result, offline_stack
from tests.preview.projects import PROGRAM, create_repository
from tests.preview.repository import create_small_project

VERSION_0_11 = RELEASES[13]
BROKERS = """
def declare(name, image="", **arguments):
    cluster = eco2.Cluster(images=eco2.Images(rabbitmq=image)) if image else None
    eco2.RabbitMQ(name, cluster=cluster, install_operators=False, create_namespaces=False, **arguments)
"""
DEPLOYED = BROKERS + 'declare("old"); declare("newer", "rabbitmq:4.3.8-management")'
RENAMED_AND_ADDED = """
declare("renamed", opts=pulumi.ResourceOptions(aliases=[pulumi.Alias(name="old")]))
declare("newer", namespace=pulumi.Output.from_input("newer"))
declare("added")
"""
SMALL = 'import eco2\neco2.RabbitMQ("mq", install_operators=False)\n'


@pytest.fixture
def stack(tmp_path: Path) -> Iterator[OfflineStack]:
    with offline_stack(tmp_path) as created:
        yield created


def read_images(result: Result) -> dict[str, str]:
    steps = [step for step in result.steps if step["type"] == RABBITMQ_CLUSTER]
    assert {step["op"] for step in steps} <= {"create", "update", "same"}
    return {step["new"]["inputs"]["metadata"]["name"]: step["new"]["inputs"]["spec"]["image"] for step in steps}


def test_each_deployed_broker_keeps_its_series_beside_a_new_one(stack: OfflineStack) -> None:
    stack.run(UP, DEPLOYED, root=VERSION_0_11.root)
    assert read_images(stack.run("preview", BROKERS + RENAMED_AND_ADDED)) == {
        "old": "rabbitmq:4.2.9-management",
        "newer": "rabbitmq:4.3.9-management",
        "added": NEWEST_IMAGE,
    }


@pytest.mark.long
def test_setting_of_an_earlier_setup_stays(stack: OfflineStack) -> None:
    image = f"rabbitmq:4.3.8-management@sha256:{'1' * 64}"
    stack.pulumi("config", "set", "eco2:rabbitmqImage", image)
    stack.run(UP, BROKERS + 'declare("mq")', root=VERSION_0_11.root)
    assert read_images(stack.run("preview", BROKERS + 'declare("mq")')) == {"mq": image}


@pytest.mark.long
def test_deleted_broker_returns_in_its_series(stack: OfflineStack) -> None:
    stack.run(UP, BROKERS + 'declare("mq", "rabbitmq:4.3.8")')
    [urn] = (resource["urn"] for resource in stack.resources() if resource["type"] == RABBITMQ_CLUSTER)
    stack.pulumi("state", "delete", urn, "--force", "--yes")
    assert read_images(stack.run("preview", BROKERS + 'declare("mq")')) == {"mq": "rabbitmq:4.3.9-management"}


@pytest.mark.long
def test_render_needs_the_setting_only_for_a_new_folder(tmp_path: Path) -> None:
    project = create_small_project(tmp_path, SMALL)
    assert "rabbitmqImage=IMAGE" in project.shell("eco2 render --out objects", fails=True)
    project.shell("eco2 render --out objects --set rabbitmqImage=rabbitmq:4.2.5")

    project.append("__main__.py", 'eco2.RabbitMQ("added", install_operators=False)')
    project.shell("eco2 render --out objects")
    added, kept = (file.read_text() for file in sorted(project.folder.rglob("rabbitmqcluster.*"), key=lambda f: f.name))
    assert f"image: {NEWEST_IMAGE}" in added
    assert "image: rabbitmq:4.2.9-management" in kept


@pytest.mark.long
def test_report_does_not_take_the_first_setting_for_a_downgrade(tmp_path: Path) -> None:
    project = create_small_project(tmp_path, SMALL)
    project.write("Pulumi.dev.yaml", "config: {eco2:rabbitmqImage: 'rabbitmq:4.2.9-management'}")
    report = project.shell("eco2 preview --base main")
    assert report.startswith("Review carefully")
    assert "eco2:rabbitmqImage has changed, but at least one side ran without its real value" in report


def list_programs(page: str) -> list[str]:
    """Returns the page's Python blocks, except those of consumers, which read the broker's URL."""
    blocks = re.findall(r"(?ms)^```python\n(.*?)^```", (ROOT / page).read_text())
    return [block for block in blocks if "RABBITMQ_URL" not in block]


@pytest.mark.long
@pytest.mark.parametrize("page", ["README.md", "docs/reference/clients.md"])
def test_snippets_preview_in_a_new_project(page: str, tmp_path: Path) -> None:
    project = create_repository(tmp_path / "repository" / "shop", "queues")
    [readme, *_] = list_programs("README.md")
    snippets = list_programs(page)
    assert snippets
    for snippet in snippets:
        # A snippet without imports continues from the README's broker.
        project.write(PROGRAM, snippet if "import " in snippet else readme.partition("shop = ")[0] + snippet)
        plan = project.shell("eco2 preview")
        assert "RabbitmqCluster mq create" in plan
        if snippet == readme:
            assert_readme_shows("eco2 preview", plan)
