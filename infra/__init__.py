"""Pulumi components for message-driven services. Users import them with ``from eco2 import ...``."""

import runpy
from importlib import import_module
from pathlib import Path
from typing import TYPE_CHECKING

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


runpy.run_path(str(Path(__file__).parents[1] / "app" / "_former_names.py"))["install"](__name__)
