"""The entry points of the command ``eco2``."""

import os
import sys

from ._base.paths import FOLDER, prefer_own_packages


def run() -> int:
    prefer_own_packages()
    from eco2._cli import main as command

    return command.main()


def main() -> int:
    """Runs the installed command, which works in the current folder."""
    os.environ[FOLDER] = os.getcwd()
    try:
        return run()
    except ModuleNotFoundError as error:
        fix = "Install eco2 again without --no-deps. See docs/how-to/install.md."
        sys.stderr.write(f"error: this command needs the Python module {error.name}. {fix}\n")
        return 1
