"""Runs a worker: ``python -m app.worker scan|reward|webhook``."""

import argparse
import sys

from app.celery import app
from app.worker.kinds import KINDS


def main() -> int:
    """Runs until SIGTERM; the exit code is Celery's."""
    parser = argparse.ArgumentParser(prog="python -m app.worker", description=__doc__)
    parser.add_argument(
        "kind", choices=KINDS, help="what to run: scan steps, rewards and dead-letter replays, or webhooks"
    )
    kind = KINDS[parser.parse_args().kind]
    worker = app.Worker(queues=kind.queues)
    worker.start()
    return worker.exitcode or 0


if __name__ == "__main__":
    sys.exit(main())
