"""Tests Vhost.from_definitions with randomly changed files."""

import json
from pathlib import Path

from hypothesis import given, settings

from infra.library.engine.errors import SettingsError
from infra.library.rabbitmq.model import draw_topology
from tests.common.documents import replace_one_value
from tests.common.infra.definitions_file import TEXT, read
from tests.common.infra.definitions_file import file as file


@settings(derandomize=True, deadline=None, max_examples=300)
@given(replace_one_value(json.loads(TEXT)))
def test_any_changed_value_is_read_and_drawn_or_refused_in_one_line(file: Path, document: dict) -> None:
    try:
        outcome = draw_topology(read(file, document).definitions, {}).splitlines()[0]
    except SettingsError as error:
        [outcome] = str(error).splitlines()
    assert outcome.startswith(("flowchart", str(file)))
