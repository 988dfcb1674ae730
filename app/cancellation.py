"""Cancels unfinished scans. Run it in a scan-api container.

The scans fail with the code "cancelled", their photos are deleted, and workers drop their messages. A step that is
already running is not interrupted, but its result is discarded. New scans are still accepted.
"""

import argparse
import sys
from collections import Counter
from collections.abc import Sequence

from redis.exceptions import RedisError

from app.settings import RedisSettings
from app.state.connection import connect_redis
from app.state.ending import EndingStore, UnfinishedScan

_USERS_SHOWN = 10


def main(arguments: Sequence[str] | None = None) -> int:
    """Returns 0 on success and 1 if the command has to be repeated. argparse exits with 2 on a usage error."""
    options = _build_parser().parse_args(arguments)
    settings = RedisSettings()
    try:
        with connect_redis(settings, connections=1) as redis:
            store = EndingStore(redis, ttl_seconds=settings.state_ttl_seconds)
            scans = [scan for scan in store.list_unfinished() if options.all or scan.user == options.user]
            if options.yes:
                cancelled = set(store.cancel_each(scan.task_id for scan in scans))
                scans = [scan for scan in scans if scan.task_id in cancelled]
    except RedisError as error:
        sys.stderr.write(f"the command did not finish; run it again. Redis: {error}\n")
        return 1
    _print_summary(scans, is_done=options.yes)
    return 0


def _build_parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(prog="python -m app.cancellation", description=__doc__)
    selection = parser.add_mutually_exclusive_group(required=True)
    selection.add_argument("--user", metavar="ID", help="select the unfinished scans of this user")
    selection.add_argument("--all", action="store_true", help="select the unfinished scans of all users")
    parser.add_argument("--yes", action="store_true", help="cancel the scans instead of doing a dry run")
    return parser


def _print_summary(scans: Sequence[UnfinishedScan], *, is_done: bool) -> None:
    """Names the users with the most scans, so that a dry run shows where a flood comes from."""
    counts = Counter(scan.user for scan in scans)
    lines = [f"{count:>7}  {user}" for user, count in counts.most_common(_USERS_SHOWN)]
    if len(counts) > _USERS_SHOWN:
        lines.append(f"and {len(counts) - _USERS_SHOWN} more")
    total = "1 scan" if len(scans) == 1 else f"{len(scans)} scans"
    lines.append(f"cancelled {total}" if is_done else f"would cancel {total}: nothing is done without --yes")
    sys.stdout.writelines(f"{line}\n" for line in lines)


if __name__ == "__main__":
    sys.exit(main())
