"""A program imports only the large packages that it uses, because starting pods take CPU time from serving ones."""

import subprocess
import sys
from collections.abc import Mapping

import pytest

from tests.common.stacks import ROOT

LARGE = {"aiohttp", "alembic", "celery", "confluent_kafka", "fastapi", "grpc", "PIL", "redis", "requests", "sqlalchemy"}

REGISTERED_WORKER = """
import os
from app.celery import app

os.environ["RABBITMQ_USERNAME"] = "{kind}-worker"
app.Worker()
"""

PROGRAMS = {
    "scan-api": ("import app.api.__main__", {"celery", "fastapi", "grpc", "redis"}),
    "scan-worker": (REGISTERED_WORKER.format(kind="scan"), {"celery", "redis"}),
    "reward-worker": (REGISTERED_WORKER.format(kind="reward"), {"celery", "grpc", "redis"}),
    "webhook-worker": (REGISTERED_WORKER.format(kind="webhook"), {"aiohttp", "celery", "redis"}),
    "character": ("import app.character.__main__", {"grpc", "sqlalchemy"}),
    "savers": ("import app.savers.__main__", {"sqlalchemy"}),
    "authz": ("import app.authz.__main__", {"grpc", "redis"}),
    "model": ("import app.builtin_model.__main__", {"aiohttp", "PIL"}),
    "decoder": ("import app.photos.child", {"PIL"}),
    "celery-beat": ("from app.celery import app; app.Beat()", {"celery", "redis"}),
}


@pytest.mark.parametrize("program", PROGRAMS)
def test_program_imports_only_the_large_packages_that_it_uses(
    program: str, environment: Mapping[str, str], monkeypatch: pytest.MonkeyPatch
) -> None:
    for host in ("RABBITMQ", "REDIS", "CHARACTER"):
        monkeypatch.setenv(f"{host}_HOST", "127.0.0.1")
        monkeypatch.setenv(f"{host}_PORT", "1")
    monkeypatch.setenv("MODEL_BASE_URL", "http://127.0.0.1:1/v1")
    monkeypatch.setenv("MODEL_VISION", "unused")
    monkeypatch.setenv("MODEL_ANSWER", "unused")
    start, used = PROGRAMS[program]
    command = [sys.executable, "-c", f"{start}\nimport sys\nprint(*sys.modules)"]
    result = subprocess.run(command, cwd=ROOT, stdout=subprocess.PIPE, text=True, check=True)
    assert LARGE & set(result.stdout.split()) == used
