from pathlib import Path

import pytest

from eco2._base.errors import CliError
from eco2._base.paths import Checkout
from eco2._project.program_code import required_autoscalers, uses_name
from eco2._project.project import create_project


def test_all_program_files_are_analysed(tmp_path: Path) -> None:
    create_project(Checkout.locate_current(), tmp_path, "celery")
    assert not uses_name(tmp_path, "Monitoring")
    (tmp_path / "stacks" / "watching.py").write_text("from eco2 import Monitoring\n")
    assert uses_name(tmp_path, "Monitoring")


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
def test_program_analysis_matches_only_code(tmp_path: Path, code: bytes, expected: bool) -> None:
    create_project(Checkout.locate_current(), tmp_path, "celery")
    (tmp_path / "stacks" / "__main__.py").write_bytes(code)
    # macOS leaves such files on shared drives and in archives.
    (tmp_path / "stacks" / ".___main__.py").write_bytes(b"\0\5\26\7")
    assert uses_name(tmp_path, "RabbitMQ.existing") is expected


@pytest.mark.parametrize("main", ["import more", "from more import scale", "from stacks.more import scale"])
def test_syntax_error_is_reported_with_line(tmp_path: Path, main: str) -> None:
    create_project(Checkout.locate_current(), tmp_path, "celery")
    (tmp_path / "stacks" / "__main__.py").write_text(main)
    (tmp_path / "stacks" / "more.py").write_text("import eco2\nScale(\n")
    with pytest.raises(CliError, match=r"more\.py, line 2: "):
        uses_name(tmp_path, "Scale")


@pytest.mark.parametrize(
    ("code", "expected"),
    [
        ("Web(replicas=2); Worker(replicas=size)", set()),
        ("Web(replicas=2); Worker(replicas=Scale(1, 2))", {"keda"}),
        ("Web(replicas=Scale(1, 2)); Worker()", {"hpa"}),
        ("Web(replicas=Scale(1, 2)); Worker(replicas=Scale(1, 2))", {"hpa", "keda"}),
        ("size = Scale(1, 2); Web(replicas=size)", {"hpa", "keda"}),
    ],
)
def test_autoscalers_are_inferred_from_scale_arguments(tmp_path: Path, code: str, expected: set[str]) -> None:
    create_project(Checkout.locate_current(), tmp_path, "django")
    (tmp_path / "stacks" / "__main__.py").write_text(code)
    assert required_autoscalers(tmp_path) == expected


def test_unimported_broken_file_is_ignored(tmp_path: Path) -> None:
    create_project(Checkout.locate_current(), tmp_path, "stack")
    (tmp_path / "stacks" / "draft.py").write_text("Scale(\n")
    assert uses_name(tmp_path, "settings.load")


def test_program_in_utf_16_is_refused_with_the_cause(tmp_path: Path) -> None:
    create_project(Checkout.locate_current(), tmp_path, "celery")
    (tmp_path / "stacks" / "__main__.py").write_text("import eco2\n", "utf-16")
    with pytest.raises(CliError, match=r"__main__\.py is not UTF-8"):
        uses_name(tmp_path, "Scale")
