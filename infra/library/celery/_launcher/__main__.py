"""Celery's own command line, for an app that has been given the settings and the probes that its pods need.

The files of this folder reach the pods as a ConfigMap, and run there with the image's Python (3.9 or later) and Celery.
They import nothing else of this package. ``eco2_dns`` is app/runtime/_dns.py, which ``launcher_files`` adds.
Their names differ from any module that an app could have.
"""

import importlib
import os
import signal
import sys

import celery
import eco2_hook  # type: ignore[import-not-found]


def main() -> None:
    # A container's first process ignores a signal that has no handler, and Celery's come only after the app's import.
    signal.signal(signal.SIGTERM, lambda number, _: sys.exit(128 + number))
    python_loads_hook = eco2_hook.is_installed()
    eco2_hook.install()
    # For the pool gevent, before anything imports threads or sockets.
    celery.maybe_patch_concurrency()
    # This import runs the hook, which must precede the imports below.
    commands = importlib.import_module("celery.bin.celery").celery

    import eco2_checks  # type: ignore[import-not-found]
    import eco2_dead_letters  # type: ignore[import-not-found]
    import eco2_dns  # type: ignore[import-not-found]
    import eco2_ending  # type: ignore[import-not-found]
    import eco2_probes  # type: ignore[import-not-found]
    import eco2_worker  # type: ignore[import-not-found]

    eco2_dns.install()
    if own := eco2_dead_letters.COMMANDS.get("".join(sys.argv[1:2])):
        own(sys.argv[2:], prog_name=own.name)
    app = eco2_worker.load(os.environ["CELERY_APP"])
    eco2_checks.install(app, python_loads_hook)
    eco2_ending.install(app)
    eco2_probes.install(app)
    sys.exit(commands(auto_envvar_prefix="CELERY"))


if __name__ == "__main__":
    main()
