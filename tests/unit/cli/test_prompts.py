"""Tests setup's prompts on a real terminal. test_setup.py tests which questions it asks."""

import os
import pty
import select
import subprocess
import sys

from tests.common.clients import ROOT

PROGRAM = """
import os, sys
from eco2._cli.asking import Prompter
os.login_tty(os.dup(0))
asker = Prompter(has_terminal=sys.stdin.isatty())
model = asker.ask_text("Model?", "--model", default="builtin")
print(model, len(asker.ask_secret("Key?", "UNSET")), asker.ask_confirmation())
"""
DIALOGUE = {b"Model? [builtin] ": b"\n", b"Key? ": b"hidden\n", b"[y/N] ": b"y\n", b"builtin 6 True\r\n": b""}


def test_prompts_accept_defaults_and_do_not_echo_secrets() -> None:
    keyboard, terminal = pty.openpty()
    process = subprocess.Popen([sys.executable, "-c", PROGRAM], cwd=ROOT, stdin=terminal)
    screen = b""
    try:
        for prompt, answer in DIALOGUE.items():
            while prompt not in screen:
                assert select.select([keyboard], [], [], 60)[0], screen
                screen += os.read(keyboard, 1024)
            if answer:
                os.write(keyboard, answer)
    finally:
        os.close(keyboard)
        os.close(terminal)
        process.kill()
        process.wait()
    assert b"hidden" not in screen
