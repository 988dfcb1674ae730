"""``python -m eco2`` runs the command: on the checkout that contains it, or in the current folder if installed."""

import sys

from . import _command
from ._base.paths import IS_CHECKOUT

if __name__ == "__main__":
    sys.exit(_command.run() if IS_CHECKOUT else _command.main())
