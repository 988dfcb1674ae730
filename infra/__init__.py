"""Pulumi components for message-driven services. Users import them with ``from eco2 import ...``."""

from importlib import import_module
from typing import TYPE_CHECKING

from eco2 import _top_level

from . import _former_names

if TYPE_CHECKING:
    from ._public import *  # noqa: F403
else:

    def __getattr__(name: str) -> object:
        """Loads the components on first use, because commands such as `make run` have to work without Pulumi."""
        if name == "__all__" or not name.startswith("_"):
            public = import_module("._public", __name__)
            # That import has also added subpackages, such as ``library``, to this module.
            if name in (known := vars(public) | globals()):
                return known[name]
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")


_top_level.add_moves(__name__, _former_names.MOVED)
