"""The entry points of the command ``eco2``."""

import os
import sys

from ._base.paths import FOLDER, IS_CHECKOUT, prefer_own_packages

_CHECKOUT_FIX = "In the checkout, run `make install` and `source .venv/bin/activate`, and then try again."
_PACKAGE_FIX = "Install eco2 again without --no-deps. See docs/how-to/install.md."


def run() -> int:
    """Runs the command, and returns its exit code."""
    prefer_own_packages()
    try:
        from eco2._cli import main as command

        return command.main()
    except ModuleNotFoundError as error:
        fix = _CHECKOUT_FIX if IS_CHECKOUT else _PACKAGE_FIX
        sys.stderr.write(f"error: this command needs the Python module {error.name}. {fix}\n")
        return 1


def main() -> int:
    """Runs the installed command, which works in the current folder."""
    os.environ[FOLDER] = os.getcwd()
    return run()
