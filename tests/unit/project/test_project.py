import subprocess
from pathlib import Path

import pytest

from eco2._base.errors import CliError
from eco2._base.paths import Checkout
from eco2._project import project
from eco2._project.imports import add_prefix
from eco2._project.project import create_project, image_key


def test_init_extends_existing_gitignore(tmp_path: Path) -> None:
    (tmp_path / ".gitignore").write_bytes(b"*.pyc\n.venv/")
    create_project(Checkout.locate_current(), tmp_path, "stack")
    assert (tmp_path / ".gitignore").read_text().splitlines()[:4] == ["*.pyc", ".venv/", ".env", ".lab/"]


def test_update_ignores_private_files(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    create_project(Checkout.locate_current(), tmp_path, "celery")
    monkeypatch.setattr(project, "_pin_wheel", lambda *_, **__: [])
    monkeypatch.setattr(project.Wheel, "from_package", lambda _: None)
    (tmp_path / ".gitignore").write_text(".env\n")

    project.update_project(Checkout.locate_current(), tmp_path)

    private = ["eco2-secrets.json", "deploy/prod/secrets.env", "users.json", "latest.dump"]
    shared = ["deploy/prod/secrets.env.example", "stacks/definitions.json", "app/fixtures/users.json"]
    subprocess.run(["git", "init", "--quiet"], cwd=tmp_path, check=True)
    ignored = subprocess.check_output(["git", "check-ignore", *private, *shared], cwd=tmp_path, text=True)
    assert ignored.split() == private


@pytest.mark.parametrize(
    ("before", "after"),
    [
        ("from infra.config import settings", "from eco2.infra.config import settings"),
        ("import infra.library.kubernetes.flows as flows", "import eco2.infra.library.kubernetes.flows as flows"),
        ("from app import topology", "from eco2.app import topology"),
        ("from infra import (\n    config,\n)", "from eco2.infra import (\n    config,\n)"),
        ("from infra.dns import zone", None),
        ("from app.settings import QUEUES", None),
        ("from mine import policies as rules", None),
    ],
)
def test_copied_program_imports_eco2s_modules_from_the_package(before: str, after: str | None) -> None:
    assert add_prefix(before.encode(), Checkout.locate_current().root).decode() == (after or before)


def test_init_refuses_to_overwrite_files(tmp_path: Path) -> None:
    (tmp_path / "Pulumi.dev.yaml").write_text("mine")
    with pytest.raises(CliError, match=r"Pulumi\.dev\.yaml"):
        create_project(Checkout.locate_current(), tmp_path, "stack")
    assert [file.name for file in tmp_path.iterdir()] == ["Pulumi.dev.yaml"]


def test_celery_image_key_uses_project_name(tmp_path: Path) -> None:
    files = create_project(Checkout.locate_current(), tmp_path / "My Shop", "celery")
    assert {"Dockerfile", ".dockerignore", "app/__init__.py", "policies/dev.json"} <= set(map(str, files))
    assert image_key(tmp_path / "My Shop") == "My-Shop:image"


def test_unreferenced_dockerfile_is_not_built(tmp_path: Path) -> None:
    create_project(Checkout.locate_current(), tmp_path, "stack")
    (tmp_path / "Dockerfile").write_text("FROM node:22\n")
    assert image_key(tmp_path) == ""
