"""Tests that lazily loaded libraries are loaded before a process is ready, so that no scan waits for them."""

import subprocess
import sys
from collections.abc import Mapping
from pathlib import Path

import pytest

PHOTO = next((Path(__file__).parents[2] / "data").glob("*.jpg"))

FIRST_PUBLISH = """
from app.celery import app
from app.messaging.confirms import FAILURES
from app.messaging.publishing import Publisher
from app.settings import ApiSettings
from app.tasks import scan_chain

app.use_publisher(Publisher(ApiSettings(rabbitmq_host="127.0.0.1", rabbitmq_port=1)))

def use():
    try:
        scan_chain("1").delay()
    except FAILURES:
        pass
"""

FIRST_PHOTO = f"""
from app.photos.pictures import prepare_photo

def use():
    with open({str(PHOTO)!r}, "rb") as photo:
        prepare_photo(photo)
"""

FIRST_QUESTION = """
from app.model_client.chat import ModelClient
from app.model_client.errors import CallFailed
from app.steps.chain import WasteClassification

model = ModelClient(base_url="http://127.0.0.1:1", api_key="-", timeout_seconds=30)

def use():
    try:
        model.complete(model="-", name="-", messages=[], answer=WasteClassification)
    except CallFailed:
        pass
"""

PRINT_NEW_MODULES = """
import sys

loaded = set(sys.modules)
use()
print(*sorted(name for name in set(sys.modules) - loaded if name.startswith(("PIL.", "celery.", "aiohttp."))))
"""


@pytest.mark.parametrize("first", [FIRST_PUBLISH, FIRST_PHOTO, FIRST_QUESTION], ids=["publish", "photo", "question"])
def test_first_use_triggers_no_lazy_imports(first: str, environment: Mapping[str, str]) -> None:
    result = subprocess.run(
        [sys.executable, "-c", first + PRINT_NEW_MODULES], capture_output=True, text=True, check=True
    )
    assert result.stdout.split() == []
