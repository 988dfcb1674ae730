"""``python -m tests.chaos`` is the former name of ``python -m lab chaos``."""

import sys

from infra._cli.main import main

if __name__ == "__main__":
    sys.exit(main(["chaos", *sys.argv[1:]]))
