"""The catalogue in PostgreSQL. All functions raise ``sqlalchemy.exc.SQLAlchemyError`` if it is unavailable."""

from collections.abc import Mapping

from sqlalchemy import Engine, select, text
from sqlalchemy.dialects.postgresql import insert

from app.character.catalogue.snapshot import Row
from app.db.tables import catalogue_version, characters

_LOCK = 0x65636F33
"""The advisory lock that serializes changes, so that their versions are in commit order."""


class ChangeRefused(Exception):
    """The change is not allowed. The message tells the operator why."""


def load_characters(database: Engine) -> list[Row]:
    """All rows, the deleted ones included."""
    with database.connect() as connection:
        rows = connection.execute(select(characters).order_by(characters.c.code))
        return [Row.model_validate(row) for row in rows]


def write_character(
    database: Engine, code: str, values: Mapping[str, str | bool | None], *, is_new: bool = False
) -> Row:
    """Adds, restores or changes a character. Raises ChangeRefused.

    A ``deleted`` character is no longer granted, but its owners keep it.
    """
    with database.begin() as connection:
        connection.execute(text("SELECT pg_advisory_xact_lock(:key)"), {"key": _LOCK})
        known = connection.execute(select(characters).where(characters.c.code == code, ~characters.c.deleted)).first()
        if is_new and known is not None:
            raise ChangeRefused(f"there is a character {code} already; use change")
        if not is_new and known is None:
            raise ChangeRefused(f"there is no character {code}; run list to see all characters")
        label = values.get("match_label")
        taken = select(characters.c.code).where(
            characters.c.match_label == label, characters.c.code != code, ~characters.c.deleted
        )
        if label is not None and (other := connection.execute(taken).scalar()):
            raise ChangeRefused(f"{label} earns {other} already: change or remove that one first")
        before = {} if known is None else dict(known._mapping)
        row = before | {"code": code, "deleted": False, **values, "version": catalogue_version.next_value()}
        statement = insert(characters).values(row)
        changed = {name: statement.excluded[name] for name in row}
        written = statement.on_conflict_do_update(index_elements=["code"], set_=changed).returning(characters)
        return Row.model_validate(connection.execute(written).one())
