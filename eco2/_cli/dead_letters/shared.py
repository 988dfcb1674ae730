"""Imports the modules that this command shares with the commands in pods. A user may have another package ``app``."""

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from app.deadletters import _printing as printing
    from app.deadletters import _reading as reading
    from app.deadletters import _selection as selecting
else:
    from eco2.app.deadletters import _printing as printing
    from eco2.app.deadletters import _reading as reading
    from eco2.app.deadletters import _selection as selecting

__all__ = ["printing", "reading", "selecting"]
