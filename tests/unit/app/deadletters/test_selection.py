"""Tests the selection and printing that all commands for dead letters share."""

import io
import json

import pytest

from app.deadletters.printing import format_json
from app.deadletters.selection import Chosen, Key, Selection, build_key, choose_for_listing


def key(name: str, body: bytes = b"", **headers: object) -> Key:
    return build_key("dlq.a", None, name, body, headers)


def test_key_ignores_only_the_delivery_counts_and_header_order() -> None:
    assert key("1", a=1, b=2) == key("1", b=2, a=1, **{"x-delivery-count": 1, "x-acquired-count": 2})
    assert len({key("1"), key("1", b"x"), key("1", a=1), key("1", a=2)}) == 4


def test_identical_letters_count_separately() -> None:
    assert Selection.of([key("1")] * 2) != Selection.of([key("1")])
    chosen = Chosen([key("1"), key("1"), key("2")])
    assert [chosen.take(key("1")) for _ in range(3)] == [True, True, False]
    assert chosen.list_gaps()[0].startswith("1 of the selected")


@pytest.mark.parametrize(("is_large", "listed"), [(False, ["9", "2"]), (True, ["10", "9"])])
def test_listing_finds_the_oldest_or_says_that_it_may_not(is_large: bool, listed: list[str]) -> None:
    chosen, notice = choose_for_listing(["10", "9", "2"], key, 2, lambda: is_large)
    assert (chosen, bool(notice)) == (listed, is_large)


@pytest.mark.parametrize(("encoding", "word"), [("utf-8", "안녕"), ("cp1252", r"\uc548\ub155")])
def test_json_is_readable_and_has_no_control_characters(monkeypatch: pytest.MonkeyPatch, encoding, word) -> None:
    monkeypatch.setattr("sys.stdout", io.TextIOWrapper(io.BytesIO(), encoding))
    text = "안녕 \x1b\x7f\x9b\u202e\ud800 \U000e0001"
    printed = format_json(text)
    assert printed.isprintable()
    assert word in printed
    assert json.loads(printed.encode(encoding).decode(encoding)) == text
