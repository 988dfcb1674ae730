"""Asks for the passphrase that encrypts a stack's secrets."""

import json
import os

from eco2._base.console import say_to_stderr
from eco2._base.subprocesses import call_program
from eco2._cli.asking import Prompter
from eco2._cli.stack import Stack
from eco2._project.stack_file import read_stack_file

_PASSPHRASE = "PULUMI_CONFIG_PASSPHRASE"
_PASSPHRASE_HELP = (
    "\nPulumi encrypts the stack's secrets with a passphrase, which you choose when you create the stack. Keep it: the "
    "secrets cannot be read without it.\n"
    f"eco2 and Pulumi ask for it each time, unless you set {_PASSPHRASE}, or put it into a file and set "
    f"{_PASSPHRASE}_FILE to that file's path."
)


def ask_passphrase_once(stack: Stack, prompter: Prompter, secrets_provider: str = "") -> dict[str, str]:
    """Asks for the passphrase once, because otherwise every Pulumi command would ask for it."""
    if _PASSPHRASE in os.environ or os.environ.get(f"{_PASSPHRASE}_FILE"):
        return {}
    content = read_stack_file(stack.file) if stack.file.is_file() else {}
    provider = content.get("secretsprovider") or ("" if stack.exists else secrets_provider)
    if provider not in ("", "default", "passphrase"):
        return {}
    is_new = "encryptionsalt" not in content
    if is_new and provider != "passphrase" and _is_in_pulumi_cloud(stack):
        return {}
    say_to_stderr(_PASSPHRASE_HELP)
    passphrase = prompter.ask_passphrase(is_new=is_new)
    prompter.require_all_answers()
    return {_PASSPHRASE: passphrase}


def _is_in_pulumi_cloud(stack: Stack) -> bool:
    """Returns whether the backend is Pulumi Cloud, which needs no passphrase. Others use schemes such as s3:."""
    backend = json.loads(call_program("pulumi", "whoami", "--json", "--non-interactive", folder=stack.folder))
    return str(backend.get("url", "")).startswith(("https://", "http://"))
