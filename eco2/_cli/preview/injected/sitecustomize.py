"""Python imports this module at its start. It adapts the process that runs the Pulumi program."""

import gc
import os
import sys
from contextlib import suppress

# The processes of a preview are short-lived, and keep most objects that they create.
gc.set_threshold(100_000)

sys.path.remove(_FOLDER := os.path.dirname(__file__))
if any(word.endswith(("pulumi-language-python-exec", "lab/pulumi/program.py")) for word in sys.orig_argv):
    sys.path.insert(0, _FOLDER)
    import eco2_offline.startup  # type: ignore[import-not-found]

    sys.path.remove(_FOLDER)
    eco2_offline.startup.adapt_process()

# Load the environment's own module of this name, which this one hides.
_own_module = sys.modules.pop(__name__)
with suppress(ImportError):
    __import__(__name__)
sys.modules.setdefault(__name__, _own_module)
