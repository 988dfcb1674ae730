"""The in-memory catalogue. Many threads read it without a lock, and only the listener writes it."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from functools import cached_property

from pydantic import BaseModel, ConfigDict


class Row(BaseModel):
    """A catalogue entry. Deleted rows are kept, so that a late message cannot restore them."""

    model_config = ConfigDict(frozen=True, extra="ignore", from_attributes=True)

    code: str
    name: str
    match_label: str | None
    """The middle category that earns the character, or None if no scan earns it."""
    type_label: str
    dialog: str
    version: int
    """The row's version, which increases with each change."""
    deleted: bool = False


class NotLoaded(Exception):
    """The catalogue has not been read from the database yet."""


@dataclass(frozen=True)
class Snapshot:
    """One state of the catalogue. It never changes."""

    rows: Mapping[str, Row]

    @cached_property
    def version(self) -> int:
        """The highest row version, or 0 if the catalogue is empty."""
        return max((row.version for row in self.rows.values()), default=0)

    @cached_property
    def active(self) -> tuple[Row, ...]:
        return tuple(row for row in self.rows.values() if not row.deleted)

    @cached_property
    def _by_label(self) -> Mapping[str, Row]:
        # When a label moves to another row, the two messages may arrive in either order. The newer row wins.
        ordered = sorted(self.active, key=lambda row: row.version)
        return {row.match_label: row for row in ordered if row.match_label is not None}

    def match(self, middle_category: str) -> Row | None:
        """The character that this middle category earns, by its exact name."""
        return self._by_label.get(middle_category)


class Catalogue:
    """Holds the current snapshot. A reader takes it once and uses it for the whole decision."""

    def __init__(self) -> None:
        self._snapshot: Snapshot | None = None

    @property
    def is_loaded(self) -> bool:
        return self._snapshot is not None

    @property
    def snapshot(self) -> Snapshot:
        """The catalogue that was loaded last. Raises ``NotLoaded`` before the first one."""
        if self._snapshot is None:
            raise NotLoaded
        return self._snapshot

    def replace(self, rows: Iterable[Row]) -> None:
        """Replaces all rows."""
        self._snapshot = Snapshot({row.code: row for row in rows})

    def apply(self, row: Row) -> bool:
        """Applies a changed row. Returns False if the known version is the same or newer. Raises NotLoaded."""
        rows = self.snapshot.rows
        known = rows.get(row.code)
        if known is not None and known.version >= row.version:
            return False
        self._snapshot = Snapshot({**rows, row.code: row})
        return True
