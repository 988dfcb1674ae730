"""`eco2 preview --base` compares programs that deploy local files: assets, archives, charts and manifests."""

from pathlib import Path

import pytest

from eco2._cli.preview.report import Section
from tests.preview.repository import COMMIT, Repository, create_small_project, section

pytestmark = pytest.mark.long

PREVIEW = "eco2 preview --base main"
PROGRAM = """
from pathlib import Path

import pulumi
import pulumi_aws as aws
import pulumi_kubernetes as k8s

aws.lambda_.Function("resize", role="role", code=pulumi.FileArchive("fn"))
aws.lambda_.Function("inline", role="role", code=pulumi.AssetArchive({"a.py": pulumi.StringAsset("pass")}))
aws.s3.BucketObject("page", bucket="site", source=pulumi.FileAsset(Path("index.html").resolve()))

options = pulumi.ResourceOptions(provider=k8s.Provider("cluster", context="blue"))
namespace = k8s.core.v1.Namespace("shop", metadata={"name": "shop"})
chart = k8s.helm.v4.Chart("cache", chart="redis", version="1.0", namespace=namespace.metadata.name, opts=options)
k8s.yaml.v2.ConfigFile("file", file="manifests/a.yaml", opts=pulumi.ResourceOptions(depends_on=[chart]))
k8s.yaml.v2.ConfigGroup("group", files=["manifests/*.yaml"], objs=[{"kind": "Secret", "data": {"a": "hunter2"}}])
k8s.kustomize.v2.Directory("overlay", directory="overlay")
pulumi.export("objects", chart.resources.apply(len))
"""


@pytest.fixture
def site(tmp_path: Path) -> Repository:
    repository = create_small_project(tmp_path, PROGRAM)
    for name in ("fn/handler.py", "index.html", "manifests/a.yaml"):
        repository.write(name, "# First.\n")
    repository.write("overlay/kustomization.yaml", "resources: [../manifests]")
    # The comparison has to ignore this option.
    repository.append("Pulumi.yaml", "options: {refresh: always}")
    repository.shell(COMMIT)
    return repository


def test_only_edited_assets_are_updates(site: Repository) -> None:
    assert site.shell(PREVIEW).startswith("No changes")
    site.append("fn/handler.py", "pass")
    site.append("index.html", "Hello")
    report = site.shell(PREVIEW)
    assert report.splitlines()[0].endswith("Changes: 1 not routine, 1 other.")
    assert "Function resize\n    code: the content changes" in report


def test_assets_that_git_ignores_are_updates(site: Repository) -> None:
    site.write(".gitignore", "fn\nindex.html\n")
    report = site.shell(f"git rm --quiet -r --cached fn index.html && {COMMIT} && {PREVIEW}")
    assert report.splitlines()[0].endswith("Changes: 1 not routine, 1 other.")


def test_changed_charts_and_manifests_need_a_review(site: Repository) -> None:
    site.append("manifests/a.yaml", "kind: ConfigMap")
    site.edit("__main__.py", '"1.0"', '"2.0"')
    site.edit("__main__.py", "hunter2", "hunter3")
    report = site.shell(PREVIEW)
    for text in ('version: "1.0" -> "2.0"', "ConfigFile file", "ConfigGroup group", "Directory overlay", "objs"):
        assert text in section(report, Section.NOT_COMPARED)
    assert "hunter" not in report


def test_deleted_or_moved_manifests_block(site: Repository) -> None:
    site.edit("__main__.py", 'k8s.kustomize.v2.Directory("overlay",', "dict(")
    site.edit("__main__.py", "blue", "green")
    losses = section(site.shell(PREVIEW, fails=True), Section.DATA_LOSS)
    assert "Directory overlay" in losses
    assert "Chart cache" in losses
    assert "Chart cache create" in site.shell("eco2 preview")
