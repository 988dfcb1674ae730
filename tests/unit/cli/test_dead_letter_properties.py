"""Tests the parser of encoded AMQP properties against py-amqp, and how untrusted messages are printed."""

import json

import pytest
from amqp import Message
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from eco2._cli.dead_letters.letter import Letter
from eco2._cli.dead_letters.properties import Properties

TEXT = st.text(max_size=8)
VALUES = st.recursive(
    st.none() | st.booleans() | st.integers(-(2**63), 2**63 - 1) | st.floats(allow_nan=False) | TEXT,
    lambda values: st.lists(values, max_size=3) | st.dictionaries(TEXT, values, max_size=3),
    max_leaves=4,
)
HEADERS = st.dictionaries(TEXT | st.just("x-death"), VALUES, max_size=4)
FIELD_TYPES = {"s": TEXT, "o": st.integers(0, 255), "L": st.integers(0, 2**64 - 1)}
FIELDS = st.fixed_dictionaries(
    {}, optional={name: FIELD_TYPES[kind] for name, kind in Message.PROPERTIES if kind in FIELD_TYPES}
)
quick = settings(derandomize=True, deadline=None, max_examples=60, suppress_health_check=list(HealthCheck))


def encode(fields, headers) -> bytes:
    return Message(**fields, application_headers=headers)._serialize_properties()


@quick
@given(FIELDS, HEADERS)
def test_properties_survive_a_round_trip(fields, headers) -> None:
    encoded = encode(fields, headers)
    parsed = Properties.parse(encoded)
    assert (parsed.encode(), parsed.decode_fields(), parsed.decode_headers()) == (encoded, fields, headers)


@quick
@given(FIELDS, HEADERS, st.integers(0))
def test_truncated_properties_are_rejected(fields, headers, position) -> None:
    encoded = encode(fields, headers)
    with pytest.raises(ValueError, match="truncated"):
        Properties.parse(encoded[: position % len(encoded)])


@quick
@given(FIELDS, HEADERS, TEXT, st.binary(max_size=8))
def test_any_letter_prints_without_control_characters(fields, headers, key, body) -> None:
    properties = Properties.parse(encode(fields, headers))
    letter = Letter(owner="invoices", channel=None, delivery_tag=1, delivery_key=key, properties=properties, body=body)
    assert letter.format_row().isprintable()
    assert json.loads(letter.format_details(), parse_constant=pytest.fail)["queue"] == "invoices"
