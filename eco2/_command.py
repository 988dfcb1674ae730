"""The entry point of the installed command ``eco2``."""

import os
import sys

from . import _ROOT


def main() -> int:
    """Runs the command in the current folder. Its modules take precedence over a user's packages of the same names."""
    sys.path.insert(0, _ROOT)
    from eco2._base.paths import FOLDER
    from eco2._cli import main as command

    os.environ[FOLDER] = os.getcwd()
    try:
        return command.main()
    except ModuleNotFoundError as error:
        fix = "Install eco2 again without --no-deps. See docs/how-to/install.md."
        sys.stderr.write(f"error: this command needs the Python module {error.name}. {fix}\n")
        return 1
