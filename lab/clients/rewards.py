"""Reads users' rewards from PostgreSQL."""

from collections.abc import Callable
from dataclasses import dataclass
from datetime import datetime
from typing import Any

Pair = tuple[str, str]
"""A user and the code of a character."""

Query = Callable[[str], list[tuple[Any, ...]]]
"""Runs one statement in PostgreSQL; the rows of its answer."""

FLUSH_SECONDS = 5


@dataclass(frozen=True)
class Rows:
    """What PostgreSQL has of the users whose name begins with ``prefix``."""

    query: Query
    prefix: str

    @property
    def granted(self) -> list[Pair]:
        return self._pairs("reward_decisions", "AND status = 'granted'")

    @property
    def ownerships(self) -> list[Pair]:
        return self._pairs("character_ownerships")

    @property
    def copies(self) -> list[Pair]:
        return self._pairs("user_characters")

    @property
    def decided(self) -> dict[str, datetime]:
        """When each user was granted something."""
        granted = f"user_id LIKE '{self.prefix}-%' AND status = 'granted'"
        return dict(self.query(f"SELECT user_id, decided_at FROM reward_decisions WHERE {granted}"))

    def are_whole(self) -> bool:
        """Something was granted, and both tables have it."""
        return bool(self.granted) and self.granted == self.ownerships == self.copies

    def user(self, position: int) -> str:
        return f"{self.prefix}-{position}"

    def _pairs(self, table: str, condition: str = "") -> list[Pair]:
        of_them = f"user_id LIKE '{self.prefix}-%' {condition} ORDER BY 1, 2"
        return self.query(f"SELECT user_id, character_code FROM {table} WHERE {of_them}")
