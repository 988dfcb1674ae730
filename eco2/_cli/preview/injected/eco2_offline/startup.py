"""Adapts the process before the program starts."""

import atexit
import os
import sys
from dataclasses import replace
from pathlib import Path

from . import sources
from .process import JOURNAL, OPTIONS


def adapt_process() -> None:
    if OPTIONS.python:
        # The new process cannot recognise itself by its name, because macOS's framework builds rewrite that.
        variables = os.environ | replace(OPTIONS, python="").to_variables()
        os.execve(OPTIONS.python, [OPTIONS.python, *sys.orig_argv[1:]], variables)
    if OPTIONS.base:
        sources.import_from_base()

    # These import Pulumi, which has to come from the paths that were chosen above.
    from . import callbacks, lookups, resources

    callbacks.install()
    lookups.install()
    resources.install()
    preloaded = set(sys.modules)
    if OPTIONS.base:
        sources.record_reads()

    @atexit.register
    def write_journal() -> None:
        JOURNAL.modules = sources.list_modules(preloaded)
        JOURNAL.write(Path(OPTIONS.journal))
