"""The type of the tables that classify kinds, fields and words."""

from fnmatch import fnmatchcase


class Names:
    """A table of names. Each row has a topic, and names that are separated by spaces.

    Case is ignored, and ``*`` matches any text. The topics only explain the table.
    """

    def __init__(self, **rows: str) -> None:
        self._patterns = [pattern.lower() for row in rows.values() for pattern in row.split()]

    def __contains__(self, name: str) -> bool:
        return any(fnmatchcase(name.lower(), pattern) for pattern in self._patterns)
