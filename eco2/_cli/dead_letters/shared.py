"""Imports the modules that this command shares with the commands in pods. A user may have another package ``app``."""

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from app.deadletters import printing, reading
    from app.deadletters import selection as selecting
else:
    from eco2.app.deadletters import printing, reading
    from eco2.app.deadletters import selection as selecting

__all__ = ["printing", "reading", "selecting"]
