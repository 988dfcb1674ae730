"""Tests that commands follow what a program declares, and which of them work while it is broken."""

import re
from dataclasses import replace
from pathlib import Path

import pytest
import yaml

from eco2._base.errors import CliError
from eco2._base.paths import Checkout
from eco2._cli.doctor.command import run_doctor
from eco2._cli.main import parser
from eco2._cli.manifests import required_manifest_keys
from eco2._cli.pin import pin
from eco2._cli.preflight.images import required_image_keys
from eco2._cli.stack import Stack, load_stack, load_stack_offline
from eco2._project.offline_run import find_declarations
from eco2._project.stack_file import CLUSTER, POSTGRES, PROMETHEUS, TOPOLOGY, read_stack_file
from tests.common.cli import clusters
from tests.common.cli.fixtures import FakePulumi
from tests.common.cli.setup import User, user

__all__ = ["user"]

MAIN = "__main__.py"
SHIPPED = (Checkout.locate_current().root / "examples" / "django" / "stacks" / MAIN).read_text()
DATABASE = 'PostgreSQL("db", namespace=f"db{suffix}", cluster=cluster, instances=replicas)'
WITHOUT_IMPORT = SHIPPED.replace("PostgreSQL, ", "")
VARIANTS = {
    "as shipped": {MAIN: SHIPPED},
    "database in a subfolder": {
        MAIN: "from parts.db import declare\n" + WITHOUT_IMPORT.replace(DATABASE, "declare(suffix, cluster, replicas)"),
        "parts/db.py": f"from eco2 import PostgreSQL\ndef declare(suffix, cluster, replicas):\n    return {DATABASE}",
    },
    "renamed import": {
        MAIN: "from eco2 import PostgreSQL as Database\n" + WITHOUT_IMPORT.replace("PostgreSQL(", "Database(")
    },
    "monitoring only in production": {
        MAIN: f"{SHIPPED}if cluster.production:\n    from eco2 import Monitoring\n    Monitoring('monitoring')\n"
    },
    "everything in a subfolder": {MAIN: "import parts.shop", "parts/shop.py": SHIPPED},
}
BROKEN = ("CeleryApp(", "raise KeyError('region')")
MANIFESTS = [CLUSTER, TOPOLOGY, POSTGRES]
IMAGES = {"nginx", "postgresCluster", "clusterOperator", "topologyOperator", "postgresOperator"}
SETUP = "--stack dev --yes --registry registry.example/me"
ANSWERS = {
    "logs --stack dev": "has no processes",
    "exec --stack dev -- true": "has no processes",
    "rollback --stack dev": "no earlier successful release",
    "dead-letters list --stack dev": "nor a Vhost with dead-letter queues",
}
"""What each command finds in a state without live objects or a history."""


@pytest.fixture
def folder(user: User, tmp_path: Path) -> Path:
    """Makes the Django template the user's project."""
    manifest = (user.folder / "operator.yaml").read_text()
    user.folder = clusters.project(tmp_path / "site", "django")
    (user.folder / "operator.yaml").write_text(manifest)
    content = read_stack_file(user.folder / "Pulumi.dev.yaml")
    content["config"] |= {f"eco2:{key}": "operator.yaml" for key in (*MANIFESTS, PROMETHEUS)}
    (user.folder / "Pulumi.dev.yaml").write_text(yaml.safe_dump(content))
    return user.folder


def write_program(folder: Path, files: dict[str, str]) -> None:
    (folder / "stacks" / "parts").mkdir(exist_ok=True)
    for name, code in files.items():
        (folder / "stacks" / name).write_text(code)


def list_images(stack: Stack) -> set[str]:
    return {key.removeprefix("eco2:").removesuffix("Image") for key in required_image_keys(stack)} - {"shop:image"}


@pytest.mark.parametrize("variant", VARIANTS)
def test_manifests_and_images_follow_the_program(folder: Path, variant: str) -> None:
    write_program(folder, VARIANTS[variant])
    stack = load_stack(folder, "dev").with_program()
    assert required_manifest_keys(stack) == MANIFESTS
    assert list_images(stack) == IMAGES
    assert list(pin("dev", folder)) == [f"{key}Sha256" for key in MANIFESTS]


def test_setup_runs_the_program_with_its_options(user: User, folder: Path) -> None:
    write_program(folder, VARIANTS["monitoring only in production"])
    assert user.setup(f"{SETUP} --set production=true --encrypted-storage no --force") == 0
    assert {f"{PROMETHEUS}Sha256", "prometheusImage", "prometheusConfigReloaderImage"} <= user.config().keys()


def test_dry_run_needs_no_installed_requirements(user: User, folder: Path, capsys: pytest.CaptureFixture[str]) -> None:
    project = read_stack_file(folder / "Pulumi.yaml")
    project["runtime"] = {"name": "python", "options": {"toolchain": "pip", "virtualenv": "stacks/.venv"}}
    (folder / "Pulumi.yaml").write_text(yaml.safe_dump(project))
    (folder / "stacks" / "requirements.txt").write_text("./eco2_async-1.0-py3-none-any.whl\n")
    assert user.setup(f"{SETUP} --dry-run") == 0
    assert f"eco2:{POSTGRES}Sha256: " in capsys.readouterr().out
    write_program(folder, {MAIN: f"import not_installed\n{SHIPPED}"})
    assert user.setup(f"{SETUP} --dry-run") == 0
    output = capsys.readouterr().out
    assert "No module named 'not_installed' The project's requirements are not installed." in output
    assert "warning nodes: This is not checked" in output


def test_program_that_fails_with_placeholders_gets_every_manifest_and_image(user: User, folder: Path, capsys) -> None:
    write_program(folder, {MAIN: f"import os\nos.environ['UNSET_RELEASE_TAG']\n{SHIPPED}"})
    assert user.setup(SETUP) == 0
    images = {f"{name}Image" for name in (*IMAGES, "rabbitmq")}
    assert {f"{key}Sha256" for key in MANIFESTS} | images <= user.config().keys()
    assert re.search(r"warning program: Some checks are skipped.*__main__.py:2: KeyError", capsys.readouterr().out)
    assert len(pin("dev", folder)) == 4


def test_objects_of_a_yaml_file_are_declared(folder: Path) -> None:
    code = (
        "from pulumi_kubernetes.yaml import ConfigFile\nConfigFile('a', file='a.yaml').get_resource('v1/Secret', 'a')"
    )
    write_program(
        folder, {MAIN: code, "a.yaml": "{apiVersion: v1, kind: Secret, metadata: {name: a}, data: {a: 2020-01-01}}"}
    )
    assert len(load_stack_offline(folder, "dev").declarations.list_objects("Secret")) == 1


def test_syntax_error_is_reported_before_the_first_deployment(user: User, folder: Path, capsys) -> None:
    code, error = "CeleryApp(", "SyntaxError: '(' was never closed"
    write_program(folder, {MAIN: code})
    files = user.files()
    for command in (lambda: user.setup(SETUP), lambda: pin("dev", folder)):
        with pytest.raises(CliError) as failure:
            command()
        assert f"stacks/__main__.py:1: {error}" in str(failure.value)
    assert user.files() == files
    assert not load_stack_offline(folder, "dev").is_eco2

    assert run_doctor(folder, "dev") == 1
    lines = capsys.readouterr().out.splitlines()
    assert any(line.startswith("failed  program: ") and line.endswith(error) for line in lines)
    assert any(line.startswith("ok      dns: ") for line in lines)
    for subject in ("nodes", "rabbitmq operators", "cloudnative-pg"):
        assert f"warning {subject}: This is not checked, because the program fails offline." in lines


@pytest.mark.parametrize("code", BROKEN)
def test_commands_for_a_deployed_stack_do_not_run_its_program(
    user: User, folder: Path, pulumi: FakePulumi, code: str, capsys: pytest.CaptureFixture[str]
) -> None:
    declared = clusters.load_stack(folder, "dev").declarations.list_objects()
    # Without its components, the state does not tell the kind of program.
    pulumi.stacks["dev"] = [{**resource, "custom": True} for resource in declared]
    write_program(folder, {MAIN: code})
    user.monkeypatch.setattr("eco2._project.offline_run._run_once", lambda *_: pytest.fail("the program was run"))
    user.monkeypatch.setattr(Stack, "with_program", lambda _: pytest.fail("the program was asked"))

    run_doctor(folder, "dev")
    output = capsys.readouterr().out
    assert "program" not in output
    assert all(f"{key}: operator.yaml is not pinned" in output for key in MANIFESTS)
    assert list_images(load_stack(folder, "dev")) == IMAGES

    checkout = replace(Checkout.locate_current(), called_in=folder)
    user.monkeypatch.setattr("eco2._engine.history.read_history", lambda *_: [])
    for words, answer in ANSWERS.items():
        arguments = parser().parse_args(words.split())
        with pytest.raises(CliError, match=answer):
            arguments.run(checkout, arguments)


def test_component_that_is_added_to_a_checkout_is_declared(tmp_path: Path) -> None:
    root = Checkout.locate_current().root
    (tmp_path / "stacks").mkdir()
    (tmp_path / "Pulumi.yaml").write_bytes((root / "Pulumi.yaml").read_bytes())
    addition = "from eco2 import PostgreSQL\nPostgreSQL('reports', namespace='reports')\n"
    (tmp_path / "stacks" / MAIN).write_text((root / "stacks" / MAIN).read_text() + addition)
    assert POSTGRES in find_declarations(tmp_path, "dev", {}, {}).list_read_manifests({})
