"""Each side of `eco2 preview --base` runs its own code and settings, whatever the repository's layout is."""

import json
import os
import sys
import sysconfig
import threading
from http.server import BaseHTTPRequestHandler, HTTPServer
from importlib import metadata
from pathlib import Path

import pytest

from eco2._base.paths import Checkout
from eco2._cli.preview import offline
from eco2._cli.preview.planning import preview_stack
from eco2._cli.preview.report import Section
from tests.common.clients import ROOT
from tests.common.package import UV, build_wheel
from tests.preview.repository import COMMIT, Repository, create_small_project, section

pytestmark = pytest.mark.long

PROGRAM = """
import pulumi
from pulumi_kubernetes.apiextensions import CustomResource
{source}
for name in QUEUES:
    CustomResource(
        name, "rabbitmq.com/v1beta1", "Queue", metadata={{"name": name}}, opts=pulumi.ResourceOptions(protect=True)
    )
"""
BOTH = 'QUEUES = ["mail", "reports"]'
ONE = 'QUEUES = ["mail"]'
BACKENDS = {
    "hatchling": 'requires = ["hatchling"]\nbuild-backend = "hatchling.build"',
    "setuptools": 'requires = ["setuptools"]\nbuild-backend = "setuptools.build_meta"',
}
PREVIEW = "eco2 preview --base main"


def create_queues(tmp_path: Path, source: str = BOTH) -> Repository:
    return create_small_project(tmp_path, PROGRAM.format(source=source))


def write_library(repository: Repository, queues: str, version: str = "1", backend: str = "hatchling") -> None:
    metadata = f'[project]\nname = "common"\nversion = "{version}"\n[build-system]\n{BACKENDS[backend]}\n'
    repository.write("../libs/common/pyproject.toml", metadata)
    repository.write("../libs/common/common/__init__.py", queues)


def install_and_commit(repository: Repository, requirement: str) -> None:
    """Gives the project an environment of its own. It takes Pulumi's SDKs from that of the tests."""
    repository.edit("Pulumi.yaml", sys.prefix, ".venv")
    repository.write("requirements.txt", f"{requirement}\n")
    repository.shell(f"{sys.executable} -m venv --without-pip .venv")
    [site] = repository.folder.glob(".venv/lib/*/site-packages")
    (site / "tests.pth").write_text(sysconfig.get_path("purelib"))
    repository.shell(f"{UV} --quiet --system-certs pip install --python=.venv -r requirements.txt && {COMMIT}")


def assert_reports_are_protected(repository: Repository, command: str = PREVIEW) -> None:
    assert "Queue reports\n    It is protected" in section(repository.shell(command, fails=True), Section.REFUSED)


@pytest.mark.parametrize(
    ("requirement", "backend"),
    [("-e ../libs/common", "hatchling"), ("-e ../libs/common", "setuptools"), ("../libs/common", "hatchling")],
)
def test_queue_removed_in_a_sibling_package_blocks(tmp_path: Path, requirement: str, backend: str) -> None:
    repository = create_queues(tmp_path, "from common import QUEUES")
    write_library(repository, BOTH, backend=backend)
    install_and_commit(repository, requirement)
    write_library(repository, ONE, backend=backend)
    assert_reports_are_protected(repository)
    write_library(repository, BOTH, backend=backend)
    assert repository.shell(PREVIEW).startswith("No changes"), "the cached base has the working tree's code"


@pytest.mark.parametrize(
    ("requirement", "version"),
    [("./common-{}-py2.py3-none-any.whl", "2"), ("./common-{}-py2.py3-none-any.whl", "1"), ("-f .\ncommon=={}", "2")],
    ids=["new wheel", "rebuilt wheel", "pinned version"],
)
def test_queue_dropped_by_a_dependency_blocks(tmp_path: Path, requirement: str, version: str) -> None:
    repository = create_queues(tmp_path, "from common import QUEUES")
    library = repository.folder.parent / "libs" / "common"
    wheels = tmp_path / "wheels"
    write_library(repository, BOTH)
    repository.shell(f"mv {build_wheel(wheels, library)} .")
    install_and_commit(repository, requirement.format("1"))
    write_library(repository, ONE, version)
    repository.shell(f"mv {build_wheel(wheels, library)} .")
    repository.write("requirements.txt", requirement.format(version))
    assert_reports_are_protected(repository)
    assert "reports" in repository.shell(".venv/bin/python -c 'import common; print(common.QUEUES)'")
    repository.shell(f"{UV} --quiet pip install --reinstall --python=.venv -r requirements.txt")
    assert_reports_are_protected(repository)


def test_queue_removed_in_a_submodule_blocks(tmp_path: Path) -> None:
    library = Repository(tmp_path / "library")
    library.write("queues.py", BOTH)
    library.shell(f"git init --quiet && {COMMIT}")
    repository = create_queues(tmp_path, "from library.queues import QUEUES")
    repository.shell(f"git -c protocol.file.allow=always submodule --quiet add {library.folder} && {COMMIT}")
    repository.write("library/queues.py", ONE)
    assert_reports_are_protected(repository)


def test_cached_base_follows_the_variables_and_outside_files_that_it_reads(tmp_path: Path) -> None:
    (file := tmp_path / "queues.txt").write_text("mail")
    repository = create_queues(tmp_path, f"import os\nQUEUES = [os.environ['QUEUE'], open('{file}').read()]")
    assert repository.shell(f"QUEUE=a {PREVIEW}").startswith("No changes")
    assert "planning" not in repository.shell(f"QUEUE=a UNRELATED=1 {PREVIEW} 2>&1")
    assert repository.shell(f"QUEUE=b {PREVIEW}").startswith("No changes")
    file.write_text("reports")
    assert repository.shell(f"QUEUE=b {PREVIEW}").startswith("No changes")


def test_base_that_reads_the_working_tree_is_an_error(tmp_path: Path) -> None:
    repository = create_queues(tmp_path, f"QUEUES = open('{tmp_path}/repository/queues.txt').read().split()")
    repository.write("../queues.txt", "mail")
    assert "queues.txt from the working tree" in repository.shell(f"{COMMIT} && {PREVIEW}", fails=True)


def test_moved_project_is_found_by_its_name(tmp_path: Path) -> None:
    create_queues(tmp_path).shell("cd .. && git mv deploy infrastructure")
    moved = Repository(tmp_path / "repository" / "infrastructure")
    assert moved.shell(PREVIEW).startswith("No changes")
    moved.edit("__main__.py", BOTH, ONE)
    assert_reports_are_protected(moved)


@pytest.mark.parametrize(
    ("rename", "stack"),
    [("sed -i 's/name: shop/name: store/' Pulumi.yaml", "dev"), ("git mv Pulumi.dev.yaml Pulumi.test.yaml", "test")],
)
def test_renamed_project_or_stack_blocks(tmp_path: Path, rename: str, stack: str) -> None:
    report = create_queues(tmp_path).shell(f"{rename} && {PREVIEW} --stack {stack}", fails=True)
    assert "the stack shop/dev has disappeared" in section(report, Section.DATA_LOSS)


def test_branch_is_compared_with_its_merge_base(tmp_path: Path) -> None:
    repository = create_queues(tmp_path, ONE)
    repository.shell("git branch mine")
    repository.edit("__main__.py", ONE, BOTH)
    report = repository.shell(f"{COMMIT} && git checkout --quiet mine && {PREVIEW}")
    assert report.startswith("No changes: stack dev against the merge base with main")
    assert "has newer commits" in report


def test_pulumi_variables_of_the_user_have_no_effect(tmp_path: Path) -> None:
    repository = create_queues(tmp_path, f"{BOTH}\npulumi.export('key', pulumi.Output.secret('value'))")
    variables = "PULUMI_CONFIG_PASSPHRASE=mine PULUMI_STACK=prod PULUMI_BACKEND_URL=file:///missing"
    assert repository.shell(PREVIEW) == repository.shell(f"{variables} {PREVIEW}")


def test_stack_is_found_in_its_folder_and_by_its_full_name(tmp_path: Path) -> None:
    repository = create_queues(tmp_path, "QUEUES = pulumi.Config().require_object('queues')")
    repository.append("Pulumi.yaml", "stackConfigDir: settings")
    repository.write("settings/Pulumi.dev.yaml", "config: {queues: [mail, reports]}")
    repository.shell(f"rm Pulumi.dev.yaml && {COMMIT}")
    repository.edit("settings/Pulumi.dev.yaml", ", reports", "")
    assert_reports_are_protected(repository, f"{PREVIEW} --stack acme/shop/dev")


def test_changed_policy_code_is_a_changed_safeguard(tmp_path: Path) -> None:
    repository = create_small_project(tmp_path, "", has_policies=True)
    repository.append("policies/__main__.py", "# A comment.")
    assert repository.shell(PREVIEW).startswith("No changes")
    repository.edit("policies/__main__.py", "\nrun()", "\nimport os\nrun()")
    assert "policies/__main__.py" in section(repository.shell(PREVIEW), Section.SAFEGUARDS)


def test_queue_removed_in_a_package_of_a_uv_project_blocks(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "uv").symlink_to(UV)
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")
    monkeypatch.setenv("UV_SYSTEM_CERTS", "true")
    repository = create_queues(tmp_path, "from common import QUEUES")
    write_library(repository, BOTH)
    repository.edit("Pulumi.yaml", f"pip, virtualenv: {sys.prefix}", "uv")
    sdks = " ".join(f"{name}=={metadata.version(name)}" for name in ("pulumi", "pulumi-kubernetes"))
    repository.shell(f"uv init --bare --python={sys.executable} && uv add {sdks} && uv add --editable ../libs/common")
    repository.shell(COMMIT)
    write_library(repository, ONE)
    assert_reports_are_protected(repository)


@pytest.mark.parametrize("file", ["__main__.py", "Pulumi.dev.yaml", "Pulumi.yaml"])
def test_repair_of_a_broken_base_passes_with_the_label(tmp_path: Path, file: str) -> None:
    repository = create_queues(tmp_path)
    repository.append(file, "[")
    report = repository.shell(f"{COMMIT} && git checkout --quiet HEAD^ -- . && {PREVIEW}", fails=True)
    assert f"deploy/{file}" in section(report, Section.NOT_COMPARED)
    assert "label the pull request allow-data-loss" in report
    assert repository.shell(f"{PREVIEW} --allow-data-loss").startswith("Review carefully")


def test_label_accepts_no_crash_and_stderr_explains_it(tmp_path: Path) -> None:
    repository = create_queues(tmp_path, "import os\nos.write(2, b'The licence has expired.\\n')\nos._exit(3)")
    report = repository.shell(f"{PREVIEW} --allow-data-loss", fails=True)
    assert "The licence has expired." in section(report, Section.ERRORS)


def test_broken_policy_file_is_named_and_can_be_repaired(tmp_path: Path) -> None:
    repository = create_small_project(tmp_path, "", has_policies=True)
    repository.edit("policies/dev.json", "{", "{,")
    assert "dev.json:1: invalid JSON" in repository.shell(f"{COMMIT} && eco2 preview", fails=True)
    repository.edit("policies/dev.json", "{,", "\ufeff{")
    assert "dev.json:1: invalid JSON" in section(repository.shell(PREVIEW), Section.NOT_COMPARED)


def test_requirement_that_only_the_environment_lacks_is_installed(tmp_path: Path) -> None:
    repository = create_queues(tmp_path, "from common import QUEUES")
    write_library(repository, BOTH)
    repository.shell(f"mv {build_wheel(tmp_path / 'wheels', repository.folder.parent / 'libs' / 'common')} .")
    install_and_commit(repository, "--no-index")
    repository.append("requirements.txt", "-f .\ncommon==1")
    assert repository.shell(f"{COMMIT} && {PREVIEW}").startswith("No changes")


def test_unused_requirement_need_not_be_installable(tmp_path: Path) -> None:
    repository = create_queues(tmp_path)
    install_and_commit(repository, "--no-index")
    repository.append("requirements.txt", "private-tool==1")
    assert repository.shell(f"{COMMIT} && {PREVIEW}").startswith("No changes")


def test_plugin_of_an_installed_sdk_is_not_downloaded(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    downloads = []

    class PluginServer(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            downloads.append(self.path)
            self.send_error(404)

    repository = create_small_project(tmp_path, "")
    install_and_commit(repository, "--no-index")
    [site] = repository.folder.glob(".venv/lib/*/site-packages")
    # Downloads are always disabled for the lab's own engine.
    monkeypatch.setattr(offline, "has_official_pulumi", lambda: True)
    with HTTPServer(("127.0.0.1", 0), PluginServer) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        plugin = {"resource": True, "server": f"http://127.0.0.1:{server.server_port}"}
        Repository(site).write("pulumi_acme/pulumi-plugin.json", json.dumps(plugin))
        Repository(site).write("pulumi_acme-1.0.0.dist-info/METADATA", "Name: pulumi_acme\nVersion: 1.0.0\n")
        code = preview_stack(Checkout(ROOT, called_in=repository.folder), "dev", {})
        server.shutdown()
    assert (code, downloads) == (0, [])
