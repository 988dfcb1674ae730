"""Formats the durations that RabbitMQ measures in milliseconds."""

_UNITS = {"d": 86_400_000, "h": 3_600_000, "min": 60_000, "s": 1000, "ms": 1}


def format_duration(milliseconds: int) -> str:
    """Returns a text such as ``1 h 30 min``."""
    parts = []
    for unit, size in _UNITS.items():
        count, milliseconds = divmod(milliseconds, size)
        if count:
            parts.append(f"{count} {unit}")
    return " ".join(parts) or "0 ms"
