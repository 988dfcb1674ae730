"""The Eco² application. Each of its programs runs as PID 1 of a container."""

import gc
import os
import signal

_STARTUP_GC_THRESHOLD = 250_000
"""The API allocates the most, about 160,000. A program that does not call ``freeze_gc`` collects at this number."""


def _postpone_gc() -> None:
    """Postpones the first garbage collection, which ``freeze_gc`` runs when the program has started.

    Imports create almost no garbage, but collections during them take a tenth of a start's CPU time. After the first
    collection, whatever caused it, the usual thresholds apply again.
    """
    usual = gc.get_threshold()

    def restore_gc(_phase: str, _info: object) -> None:
        gc.set_threshold(*usual)
        gc.callbacks.remove(restore_gc)

    gc.set_threshold(_STARTUP_GC_THRESHOLD)
    gc.callbacks.append(restore_gc)


if os.getpid() == 1:
    _postpone_gc()
    # The kernel ignores signals for which PID 1 has no handler, and programs install theirs only seconds after they
    # start. Without this handler, a container that is stopped early would wait out its whole grace period.
    signal.signal(signal.SIGTERM, lambda number, _frame: os._exit(128 + number))
