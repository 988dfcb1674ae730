import json
import time

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from app.model_client.content import find_json_objects, get_content_text

PROSE = st.text('ab 캔\n`"{}[]<>\\', max_size=20)
TRICKY = st.lists(st.sampled_from(["<think>", "</think>", "```", '{"', "}", "\\", "캔"])).map("".join)
DRAFT = '{"text": "draft"}'


@settings(derandomize=True, deadline=None)
@given(PROSE, TRICKY, PROSE)
def test_json_object_is_found_in_surrounding_text(before: str, text: str, after: str) -> None:
    document = json.dumps({"text": text}, indent=1)
    [found] = find_json_objects(f"<think>{before}{DRAFT}</think>{before}\n{document}{after}")
    assert json.loads(found) == {"text": text}


@pytest.mark.parametrize(
    "content",
    [f"<think>{DRAFT}", f"{DRAFT}</think>", f"[THINK]{DRAFT}[/THINK]", [{"type": "thinking", "text": DRAFT}, None]],
)
def test_reasoning_block_is_ignored(content: object) -> None:
    assert find_json_objects(get_content_text(content)) == []


@pytest.mark.parametrize("piece", ["{", '{"', '{"a":', '{"a":[1,1,', "{   ", "<think>", "</think>", "```"])
def test_large_malformed_content_is_parsed_quickly(piece: str) -> None:
    start = time.thread_time()
    assert find_json_objects(piece * (2**20 // len(piece))) == []
    assert time.thread_time() - start < 3
