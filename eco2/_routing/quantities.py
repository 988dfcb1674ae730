"""Reads quantities of CPU, memory and storage, in the notation of Kubernetes."""

import re

_SUFFIXES = {"m": 1e-3, "k": 1e3, "M": 1e6, "G": 1e9, "T": 1e12, "Ki": 2**10, "Mi": 2**20, "Gi": 2**30, "Ti": 2**40}
_QUANTITY = re.compile(rf"(\d+\.?\d*|\.\d+)(?:[eE][-+]?\d\d?|({'|'.join(_SUFFIXES)}))?")


def parse_quantity(quantity: object) -> float | None:
    """Converts a quantity such as ``500m``, ``1Gi`` or ``1e9`` to cores or bytes. Returns None if it is malformed."""
    match = _QUANTITY.fullmatch(str(quantity))
    if not match:
        return None
    return float(match[1]) * _SUFFIXES[match[2]] if match[2] else float(match[0])
