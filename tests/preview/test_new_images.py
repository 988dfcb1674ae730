"""Runs `eco2 preview --base` with the real engine on changes of an image's sources."""

import shutil
from pathlib import Path

import pytest

from eco2._cli.preview.report import NEW_IMAGE, Section
from tests.preview.offline_stack import UP, offline_stack
from tests.preview.projects import create_checkout, create_repository
from tests.preview.repository import COMMIT, Repository, section

PREVIEW = "eco2 preview --base main"
BUILT = f"registry.example/site:app-{'a' * 12}-amd64@sha256:{'1' * 64}"
DEPLOYMENTS = f"""
from pulumi_kubernetes.apps.v1 import Deployment
for name, image in (("web", "{BUILT}"), ("proxy", "nginx:1.29")):
    pods = dict(metadata=dict(labels=dict(app=name)), spec=dict(containers=[dict(name=name, image=image)]))
    spec = dict(selector=dict(matchLabels=dict(app=name)), template=pods)
    Deployment(name, metadata=dict(name=name, namespace="shop"), spec=spec)
"""


def test_changed_code_builds_an_image_and_ignored_files_do_not(tmp_path: Path) -> None:
    site = create_repository(tmp_path / "site", "django")
    site.append("Pulumi.dev.yaml", f"  site:image: {BUILT}")
    site.append(".gitignore", "dist")
    site.shell(COMMIT)
    site.write("dist/bundle.js", "")
    assert site.shell(PREVIEW).startswith("No changes")
    site.append("manage.py", "raise SystemExit")
    report = site.shell(PREVIEW)
    assert report.startswith("OK")
    assert "build a new image for site:image" in section(report, Section.IMAGES)
    workloads, reason = section(report, Section.RESTARTS).splitlines()
    assert "rerun Job shop/shop-migrate" in workloads
    assert "shop/shop-worker-default" in workloads
    assert reason.strip() == NEW_IMAGE
    assert len(report.splitlines()) <= 10


@pytest.mark.long
def test_image_from_elsewhere_is_not_built(tmp_path: Path) -> None:
    site = create_repository(tmp_path / "site", "django")
    site.append("Pulumi.dev.yaml", "  site:image: registry.example/site:1.0")
    site.shell(COMMIT)
    site.append("manage.py", "raise SystemExit")
    verdict, caveat = site.shell(PREVIEW).splitlines()
    assert verdict.startswith("No changes")
    assert "not deployed until site:image" in caveat


@pytest.mark.long
def test_checkout_builds_the_images_of_the_app_and_the_model(tmp_path: Path) -> None:
    checkout = create_checkout(tmp_path)
    checkout.append("Pulumi.prod.yaml", "  eco2:model: builtin")
    checkout.shell(COMMIT)
    checkout.append("app/tasks.py", "raise SystemExit")
    report = checkout.shell(f"{PREVIEW} --stack prod")
    assert report.startswith("OK")
    assert all(key in section(report, Section.IMAGES) for key in ("eco2:appImage", "eco2:modelImage"))
    assert all(name in section(report, Section.RESTARTS) for name in ("scan-worker", "builtin-model", "rerun Job"))
    assert len(report.splitlines()) <= 11


@pytest.mark.long
def test_event_log_gets_the_workloads_that_run_the_image(tmp_path: Path) -> None:
    site = Repository(tmp_path / "site")
    (tmp_path / "stack").mkdir()
    with offline_stack(tmp_path / "stack") as stack:
        stack.run(UP, DEPLOYMENTS)
        stack.run("preview", DEPLOYMENTS)
    site.write("Pulumi.yaml", "name: site\nruntime: python\nconfig: {image: {type: string}}\n")
    site.write("Pulumi.dev.yaml", f"config:\n  site:image: {BUILT.replace('a' * 12, 'b' * 12)}\n")
    site.write("Dockerfile", "FROM scratch\nCOPY src /src\n")
    site.shell(f"git init --quiet --initial-branch=main && {COMMIT}")
    shutil.copy(stack.folder / "events.json", site.folder)
    assert site.shell(f"{PREVIEW} --event-log events.json").startswith("No changes")
    site.write("src/tasks.py", "")
    report = site.shell(f"{PREVIEW} --event-log events.json")
    assert report.startswith("OK")
    assert section(report, Section.RESTARTS) == f"  update Deployment shop/web\n    {NEW_IMAGE}"
