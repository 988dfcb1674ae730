"""Tests the units of durations and sizes in a report."""

import pytest

from eco2._cli.preview.differences import Difference


@pytest.mark.parametrize(
    ("path", "value", "expected"),
    [
        ("spec.definition.message-ttl", 86_400_000, "86400000 (1 d)"),
        ("spec.arguments", {"x-expires": 5_400_000}, "{x-expires: 5400000 (1 h 30 min)}"),
        ("spec.definition.max-length-bytes", 2**28, "268435456 (256 MiB)"),
        ("spec.config.retention.ms", "500", '"500" (500 ms)'),
        ("eco2:stateTtlSeconds", 7200, "7200 (2 h)"),
        ("env[STATE_TTL_SECONDS].value", "90", '"90" (1 min 30 s)'),
        ("spec.config.retention.ms", -1, "-1"),
        ("periodSeconds", 10, "10"),
        ("spec.definition.max-length", 60_000, "60000"),
        ("cookie.expires", 3600, "3600"),
        ("maxItems", 3600, "3600"),
        ("sizeMegabytes", 3600, "3600"),
    ],
)
def test_number_gets_a_unit_only_if_its_field_has_one(path: str, value: object, expected: str) -> None:
    assert Difference(path, None, value).format_lines() == [f"{path}: added {expected}"]


def test_conversion_does_not_reveal_a_secret() -> None:
    assert "2 h" not in str(Difference("ttlSeconds", 60, 7200).format_lines({"7200"}))
