"""Runs Celery's command line with the settings and probes that the app's pods need.

The pods mount this folder from a ConfigMap, and run it with the image's Python (3.9 or later) and Celery. Its files
import nothing else from this package. The ``eco2_`` prefix avoids collisions with the app's modules.
``launcher_files`` adds some files of app/, such as app/runtime/dns.py as ``eco2_dns``.
"""

import importlib
import os
import signal
import sys

import celery
import eco2_hook  # type: ignore[import-not-found]
import eco2_init  # type: ignore[import-not-found]


def main() -> None:
    eco2_init.continue_in_child()
    # Celery adds its own handlers only after the import.
    signal.signal(signal.SIGTERM, lambda number, _: sys.exit(128 + number))
    python_loads_hook = eco2_hook.is_installed()
    eco2_hook.install()
    # The gevent pool must patch before anything imports threads or sockets.
    celery.maybe_patch_concurrency()
    # This import runs the hook, which must precede the imports below.
    commands = importlib.import_module("celery.bin.celery").celery

    import eco2_checks  # type: ignore[import-not-found]
    import eco2_dead_letters  # type: ignore[import-not-found]
    import eco2_dns  # type: ignore[import-not-found]
    import eco2_ending  # type: ignore[import-not-found]
    import eco2_probes  # type: ignore[import-not-found]
    import eco2_time_limits  # type: ignore[import-not-found]
    import eco2_worker  # type: ignore[import-not-found]

    eco2_dns.install()
    if sys.argv[1:2] == ["letters"]:
        eco2_dead_letters.letters(sys.argv[2:], prog_name="letters")
    app = eco2_worker.load_app(os.environ["CELERY_APP"])
    eco2_checks.install_config_checks(app, python_loads_hook)
    eco2_ending.install_shutdown_hooks(app)
    eco2_probes.install_probes(app)
    eco2_time_limits.install_dead_lettering()
    if sys.argv[1:2] == ["flower"]:
        importlib.import_module("eco2_flower").install()
    sys.exit(commands(auto_envvar_prefix="CELERY"))


if __name__ == "__main__":
    main()
