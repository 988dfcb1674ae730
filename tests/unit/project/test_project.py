import subprocess
from pathlib import Path

import pytest

from eco2._base.errors import CliError
from eco2._base.paths import Checkout
from eco2._project import project
from eco2._project.project import create_project, image_key


def test_init_extends_existing_gitignore(tmp_path: Path) -> None:
    (tmp_path / ".gitignore").write_bytes(b"*.pyc\n.venv/")
    create_project(Checkout.locate_current(), tmp_path, "stack")
    assert (tmp_path / ".gitignore").read_text().splitlines()[:4] == ["*.pyc", ".venv/", ".env", ".lab/"]


@pytest.mark.parametrize("line_end", ["\n", "\r\n"])
def test_update_ignores_private_files_and_removes_obsolete_setting(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, line_end: str
) -> None:
    create_project(Checkout.locate_current(), tmp_path, "celery")
    monkeypatch.setattr(project, "_pin_wheel", lambda *_, **__: [])
    monkeypatch.setattr(project.Wheel, "from_package", lambda _: None)
    file = tmp_path / "Pulumi.yaml"
    current = file.read_text()
    file.write_text(
        current.replace("  image:", "  eco2:refuseDataLoss:\n    value: 'true'\n  image:"), newline=line_end
    )
    (tmp_path / ".gitignore").write_text(".env\n")

    assert project.update_project(Checkout.locate_current(), tmp_path) == [Path("Pulumi.yaml")]

    assert file.read_bytes() == current.replace("\n", line_end).encode()
    private = ["eco2-secrets.json", "deploy/prod/secrets.env", "users.json", "latest.dump"]
    shared = ["deploy/prod/secrets.env.example", "stacks/definitions.json", "app/fixtures/users.json"]
    subprocess.run(["git", "init", "--quiet"], cwd=tmp_path, check=True)
    ignored = subprocess.check_output(["git", "check-ignore", *private, *shared], cwd=tmp_path, text=True)
    assert ignored.split() == private


def test_update_removes_obsolete_rule_from_policy_files(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    create_project(Checkout.locate_current(), tmp_path, "celery")
    monkeypatch.setattr(project, "_pin_wheel", lambda *_, **__: [])
    monkeypatch.setattr(project.Wheel, "from_package", lambda _: None)
    file = tmp_path / "policies" / "dev.json"
    current = file.read_text().replace("{\n", '{\n  "require-probes": {"exempt": {"Job a/b": "점검용"}},\n')
    file.write_text(current.replace("{\n", '{\n  "enforce-edition": {"edition": 6},\n'), "utf-8")
    file.with_name("invalid.json").write_text("{")

    assert project.update_project(Checkout.locate_current(), tmp_path) == [Path("policies/dev.json")]

    assert file.read_text("utf-8") == current


def test_update_prefixes_only_imports_of_eco2s_modules(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    create_project(Checkout.locate_current(), tmp_path, "celery")
    monkeypatch.setattr(project, "_pin_wheel", lambda *_, **__: [])
    monkeypatch.setattr(project.Wheel, "from_package", lambda _: None)
    program, pack = tmp_path / "stacks" / "__main__.py", tmp_path / "policies" / "__main__.py"
    current_pack = pack.read_text()
    pack.write_text(current_pack.replace("eco2.", ""))
    own = b"from app.tasks import add\r\nfrom infra.dns import zone\r\n"
    program.write_bytes(b"from infra.config import settings\r\nfrom app.topology import ECO2\r\n" + own)

    changed = project.update_project(Checkout.locate_current(), tmp_path)

    assert changed == [Path("policies/__main__.py"), Path("stacks/__main__.py")]
    assert pack.read_text() == current_pack
    prefixed = b"from eco2.infra.config import settings\r\nfrom eco2.app.topology import ECO2\r\n"
    assert program.read_bytes() == prefixed + own


@pytest.mark.parametrize(
    ("own_file", "before", "after"),
    [
        ("", "import infra.library.kubernetes.flows as flows", "import eco2.infra.library.kubernetes.flows as flows"),
        ("", "from app import topology", "from eco2.app import topology"),
        ("", "from infra import (\n    config,\n)", "from eco2.infra import (\n    config,\n)"),
        ("", "from infra import RabbitMQ", "from eco2 import RabbitMQ"),
        ("", "from app.settings import QUEUES", None),
        ("", "from mine import policies as rules", None),
        ("", "from mine import infra as own", None),
        ("src/app/topology.py", "from app.topology import QUEUES", None),
        ("src/infra/__init__.py", "from infra import zone", None),
        (
            ".venv/infra/config/settings.py",
            "from infra.config import settings",
            "from eco2.infra.config import settings",
        ),
    ],
)
def test_update_prefixes_each_form_of_import_in_subfolders(tmp_path, monkeypatch, own_file, before, after):
    create_project(Checkout.locate_current(), tmp_path, "celery")
    monkeypatch.setattr(project, "_pin_wheel", lambda *_, **__: [])
    monkeypatch.setattr(project.Wheel, "from_package", lambda _: None)
    (tmp_path / "stacks" / "__main__.py").write_text("type Names = list[str]  # The syntax of a newer Python\n")
    part = tmp_path / "stacks" / "parts" / "queues.py"
    for file in (tmp_path / (own_file or "other.py"), part):
        file.parent.mkdir(parents=True, exist_ok=True)
        file.touch()
    part.write_text(before)

    project.update_project(Checkout.locate_current(), tmp_path)

    assert part.read_text() == (after or before)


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
