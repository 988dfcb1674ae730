"""INSERTs that take all their rows in one JSON parameter, so that one compiled statement serves every batch."""

import json
from collections.abc import Mapping, Sequence
from typing import Any, cast

from sqlalchemy import ColumnElement, Connection, Table, column, select, text
from sqlalchemy.dialects.postgresql import Insert, insert

from app.db.tables import events

Row = dict[str, Any]


def build_bulk_insert(table: Table, *conditions: ColumnElement[bool]) -> Insert:
    """Returns an INSERT of the rows that meet the conditions, in order. ``encode_rows`` returns its parameter."""
    names = [table_column.name for table_column in table.columns if table_column is not events.c.position]
    rows = text(f"json_populate_recordset(CAST(NULL AS {table.name}), :{table.name})")
    return insert(table).from_select(names, select(*map(column, names)).select_from(rows).where(*conditions))


def encode_rows(rows: Mapping[Table, Sequence[Row]]) -> dict[str, str]:
    return {table.name: json.dumps(table_rows, ensure_ascii=False, default=str) for table, table_rows in rows.items()}


def insert_rows(connection: Connection, statement: Insert, rows: Sequence[Row]) -> int:
    """Runs a statement from ``build_bulk_insert``. Returns the number of inserted or updated rows."""
    if not rows:
        return 0
    parameters = encode_rows({cast(Table, statement.table): rows})
    return connection.execute(statement, parameters, execution_options={"preserve_rowcount": True}).rowcount
