"""Pulumi components for message-driven services: RabbitMQ, and any Celery app on it."""

import sys
from importlib import import_module
from typing import TYPE_CHECKING

if sys.version_info < (3, 11):  # noqa: UP036  # No installer checks the version for a checkout.
    sys.exit(f"error: Python 3.11 or newer is needed, but {sys.executable} is {sys.version.split()[0]}")

from ._base.paths import IS_CHECKOUT

if IS_CHECKOUT:
    from ._aliases import install_aliases

    install_aliases()

if TYPE_CHECKING:
    from .infra.exports import *  # noqa: F403
else:

    def __getattr__(name: str) -> object:
        """Loads the components on first use, because commands such as `make run` have to work without Pulumi."""
        if name == "__all__" or not name.startswith("_"):
            exports = import_module("eco2.infra.exports")
            if name in ("__all__", *exports.__all__):
                return getattr(exports, name)
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")

    def __dir__() -> list[str]:
        """Lists the components for ``help`` and for completion in a shell."""
        return [*__getattr__("__all__"), *(name for name in globals() if name.startswith("__"))]
