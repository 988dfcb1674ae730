"""Tests that `eco2 init --app` warns about a Celery on which the workers cannot start."""

from argparse import Namespace
from pathlib import Path

import pytest

from eco2._base.paths import Checkout
from eco2._cli.commands import init
from eco2._project import project
from eco2._project.celery_requirement import list_unsupported


@pytest.mark.parametrize(
    ("file", "text", "warns"),
    [
        ("requirements.txt", "celery==5.3.4", True),
        ("requirements.txt", "Celery[redis] ~= 5.4.0  # tasks\r\n", True),
        ("requirements/base.txt", "celery>=5,<5.5", True),
        ("pyproject.toml", '[project]\ndependencies = ["celery[redis]==5.4.*"]', True),
        ("uv.lock", '[[package]]\nname = "celery"\nversion = "5.4.0"', True),
        ("poetry.lock", '[[package]]\nname = "celery"\nversion = "5.5.3"', False),
        ("requirements.txt", "celery>=5.3\ndjango-celery-beat==2.5.0", False),
        ("requirements.txt", "celery~=5.3", False),
        ("requirements.txt", "celery", False),
        ("pyproject.toml", "[project", False),
    ],
)
def test_only_a_requirement_without_a_supported_version_is_reported(
    tmp_path: Path, file: str, text: str, warns: bool
) -> None:
    (tmp_path / file).parent.mkdir(exist_ok=True)
    (tmp_path / file).write_text(text)
    assert len(list(list_unsupported(tmp_path))) == warns


def test_init_names_the_pin_and_the_version_to_install(
    tmp_path: Path, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "requirements.txt").write_text("celery==5.3.4\n")
    monkeypatch.setattr(project, "init_project", lambda *_: [])
    init.run(Checkout.locate_current(), Namespace(folder=tmp_path, app="shop", update=False))
    warning = "requirements.txt requires celery==5.3.4, with which the workers cannot start. Upgrade to Celery 5.5"
    assert warning in capsys.readouterr().err
