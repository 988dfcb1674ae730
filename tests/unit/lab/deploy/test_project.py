from pathlib import Path

import pytest

from lab.deploy.project import create, image_key, monitors, names
from lab.errors import LabError
from lab.layout import Checkout


def test_a_repository_that_has_just_been_made_keeps_its_list_of_ignored_files(tmp_path: Path) -> None:
    (tmp_path / ".gitignore").write_bytes(b"*.pyc\n.venv/")
    create(Checkout.here(), tmp_path, "queues")
    assert (tmp_path / ".gitignore").read_text().splitlines() == ["*.pyc", ".venv/", ".env", ".lab/"]


def test_a_file_that_a_project_would_overwrite_is_named_and_nothing_is_written(tmp_path: Path) -> None:
    (tmp_path / "Pulumi.dev.yaml").write_text("mine")
    with pytest.raises(LabError, match=r"Pulumi\.dev\.yaml"):
        create(Checkout.here(), tmp_path, "stack")
    assert [file.name for file in tmp_path.iterdir()] == ["Pulumi.dev.yaml"]


def test_the_celery_example_has_its_image_built_under_the_projects_name(tmp_path: Path) -> None:
    files = create(Checkout.here(), tmp_path / "My Shop", "celery")
    assert {"Dockerfile", ".dockerignore", "app/__init__.py", "policies/dev.json"} <= set(map(str, files))
    assert image_key(tmp_path / "My Shop") == "My-Shop:image"


@pytest.mark.parametrize("example", ["stack", "queues"])
def test_a_dockerfile_that_no_setting_asks_for_is_not_built(tmp_path: Path, example: str) -> None:
    create(Checkout.here(), tmp_path, example)
    (tmp_path / "Dockerfile").write_text("FROM node:22\n")
    assert image_key(tmp_path) == ""


def test_prometheus_is_built_for_a_program_that_installs_it(tmp_path: Path) -> None:
    create(Checkout.here(), tmp_path, "celery")
    assert not monitors(tmp_path)
    (tmp_path / "stacks" / "watching.py").write_text("from eco2 import Monitoring\n")
    assert monitors(tmp_path)


@pytest.mark.parametrize(
    ("code", "expected"),
    [
        (b"import eco2\nbroker = eco2.RabbitMQ.existing('mq')", True),
        (b"\xef\xbb\xbfRabbitMQ.existing(\r\n    'mq'\r\n)\r\n", True),
        (b"RabbitMQ('mq')  # or RabbitMQ.existing('mq')", False),
        (b"'Later: RabbitMQ.existing()'", False),
        (b"MyRabbitMQ.existing('mq')", False),
    ],
)
def test_a_program_names_only_what_is_in_its_code(tmp_path: Path, code: bytes, expected: bool) -> None:
    create(Checkout.here(), tmp_path, "celery")
    (tmp_path / "stacks" / "__main__.py").write_bytes(code)
    # macOS leaves such files on shared drives and in archives.
    (tmp_path / "stacks" / ".___main__.py").write_bytes(b"\0\5\26\7")
    assert names(tmp_path, "RabbitMQ.existing") is expected


def test_a_syntax_error_in_the_program_is_named_with_its_line(tmp_path: Path) -> None:
    create(Checkout.here(), tmp_path, "celery")
    (tmp_path / "stacks" / "more.py").write_text("import eco2\nScale(\n")
    with pytest.raises(LabError, match=r"more\.py, line 2: "):
        names(tmp_path, "Scale")
