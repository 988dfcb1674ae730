"""``python -m lab`` is the command ``eco2`` in a checkout."""

import sys

from infra._cli.main import main
from infra._cli.main import parser as parser

if __name__ == "__main__":
    sys.exit(main())
