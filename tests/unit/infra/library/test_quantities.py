"""Tests the parsing of Kubernetes quantities."""

import pytest

from infra.library.kubernetes.resources import amount


@pytest.mark.parametrize(
    ("quantity", "number"),
    [
        ("500m", 0.5),
        ("2", 2),
        ("1.5", 1.5),
        ("640Mi", 640 * 2**20),
        ("1Gi", 2**30),
        ("1G", 1e9),
        (".5", 0.5),
        ("1e9", 1e9),
    ],
)
def test_quantity_is_read_in_cores_or_bytes(quantity: str, number: float) -> None:
    assert amount(quantity) == number


@pytest.mark.parametrize("text", ["", "1 Gi", "Gi", "1GB", "-1", "1e3m", "1e999"])
def test_invalid_quantity_is_rejected(text: str) -> None:
    with pytest.raises(ValueError, match="not a Kubernetes quantity"):
        amount(text)
