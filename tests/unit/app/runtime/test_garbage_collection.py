"""Tests that garbage collection is postponed during startup and runs normally afterwards."""

import subprocess
import sys

from tests.common.stacks import ROOT

PROGRAM = """
import gc, os

os.getpid = lambda: 1
usual = gc.get_threshold()
import app

def collections_while_allocating():
    before = gc.get_stats()[0]["collections"]
    objects = [[] for _ in range(50_000)]
    return gc.get_stats()[0]["collections"] - before

assert collections_while_allocating() == 0
gc.collect()
assert gc.get_threshold() == usual and not gc.callbacks
assert collections_while_allocating() > 0
"""


def test_gc_is_deferred_until_first_full_collection() -> None:
    result = subprocess.run([sys.executable, "-c", PROGRAM], cwd=ROOT, capture_output=True, text=True, check=False)
    assert (result.returncode, result.stderr) == (0, "")
