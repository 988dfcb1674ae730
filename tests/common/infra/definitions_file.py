"""A definitions file, and the function that reads it."""

import json
from pathlib import Path

import pytest

from infra.library.rabbitmq.definitions_file import read_definitions
from tests.common.stacks import ROOT

SAMPLE = ROOT / "tests" / "data" / "definitions.json"
TEXT = SAMPLE.read_text(encoding="utf-8")


@pytest.fixture(scope="module")
def file(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return tmp_path_factory.mktemp("definitions") / "definitions.json"


def read(file: Path, content, vhost: str = "/", **options):
    file.write_bytes(content if isinstance(content, bytes) else json.dumps(content).encode())
    return read_definitions(file, vhost, **options)
