"""Writes settings and secrets into a stack's file."""

import tempfile
from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path

from eco2._base.text import read_unicode
from eco2._cli.stack import Stack


def write_stack_settings(
    stack: Stack, values: Mapping[str, str], secrets: Mapping[str, str], environment: Mapping[str, str]
) -> None:
    """Writes all values or none, by having Pulumi edit a copy of the stack's file. Raises ``ProgramError``."""
    with tempfile.TemporaryDirectory() as folder:
        copy = Path(folder, stack.file.name)
        # Pulumi would add empty lines to the comments of a file with CRLF line endings.
        text, encoding = read_unicode(stack.file)
        if text:
            copy.write_bytes(text.replace("\r\n", "\n").encode())
        pulumi = replace(stack.pulumi, file=copy).with_variables(environment)
        for key, secret in secrets.items():
            pulumi.run("config", "set", "--secret", key, stdin=secret)
        if values:
            pairs = (f"--plaintext={key}={value}" for key, value in values.items())
            pulumi.run("config", "set-all", *pairs)
        stack.file.parent.mkdir(parents=True, exist_ok=True)
        stack.file.write_text(copy.read_text("utf-8"), encoding, newline="\r\n" if "\r\n" in text else "\n")
