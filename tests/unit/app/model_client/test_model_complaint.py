import json
from collections.abc import Callable

from hypothesis import given, settings
from hypothesis import strategies as st

from app.model_client.complaint import SentRequest, read_provider_error
from app.model_client.errors import (
    MISCONFIGURATIONS,
    CallFailed,
    decide,
)
from app.steps.chain import serialize_prompt_data

FIELDS = st.sampled_from(["error", "message", "code", "param", "metadata", "raw", "detail", "loc", "msg", "choices"])
DOCUMENTS = st.recursive(
    st.none() | st.integers() | st.text("aZ9 \n\x00\u202e캔") | st.just("long text " * 200),
    lambda inner: st.lists(inner, max_size=2) | st.dictionaries(FIELDS, inner, max_size=3),
    max_leaves=8,
)
GAPS = st.lists(st.sampled_from([*' \n\x01"\\ún캔😀', "%20", " https://a.example ", " data:a "]), max_size=3)


@settings(derandomize=True, deadline=None)
@given(st.sampled_from([200, 400, 403, 429, 500]), DOCUMENTS)
def test_any_error_gives_one_short_line(status: int, document: object) -> None:
    complaint = read_provider_error(status, json.dumps({"error": document}).encode(), SentRequest([], ""))
    assert complaint or status == 200
    line = str(CallFailed(decide(complaint), complaint.reason)) if complaint else ""
    assert line.isprintable()
    assert len(line) < 320


@settings(max_examples=300, derandomize=True, deadline=None)
@given(GAPS.map("".join), st.sampled_from([str, repr, ascii, json.dumps]))
def test_user_text_is_redacted_in_any_quoting(gap: str, quote: Callable[[str], str]) -> None:
    text = serialize_prompt_data({"user_input": f"{gap}credit{gap}balance{gap}"})
    body = json.dumps({"error": {"message": f"Refused: {quote(text)}"}}).encode()
    complaint = read_provider_error(400, body, SentRequest([{"role": "user", "content": text}], ""))
    assert complaint is not None
    assert decide(complaint).cause not in MISCONFIGURATIONS
    assert complaint.reason == "status 400: Refused: …"
