"""Reduces a Python traceback to its exception and location. The source code that it quotes could contain a secret."""

import re
from pathlib import Path

_HEADER = "Traceback (most recent call last):"
_CHAIN = "During handling of the above exception, another exception occurred:"
_LAUNCHER_CRASH = "has no attribute '_ErrorAlreadyReported'"
"""With an older SDK, Pulumi's launcher fails like this while it handles the program's error."""
_FRAME = re.compile(r'(?m)^(?P<indent> +)File "(?P<file>.+)", line (?P<line>\d+).*')
_LIBRARY_FILES = ("site-packages", "/lib/python", "eco2_offline", "pulumi-language-python-exec", "<")


def has_traceback(text: str) -> bool:
    return bool(_FRAME.search(text))


def shorten(text: str) -> str:
    """Returns the exception and the program's last line. A text without a traceback is unchanged."""
    if _LAUNCHER_CRASH in text:
        text = text.rsplit(_CHAIN, 1)[0]
    if not (frames := list(_FRAME.finditer(text))):
        return text
    own = [frame for frame in frames if not any(part in frame["file"] for part in _LIBRARY_FILES)]
    frame = (own or frames)[-1]
    file = "/".join(Path(frame["file"]).parts[-2:])
    # Source code is indented further than its frame.
    source_indent = frames[-1]["indent"] + " "
    lines = text[frames[-1].end() :].splitlines()
    after = "\n".join(line.strip() for line in lines if line.strip() and not line.startswith(source_indent))
    # Plugins put the exception before its frames.
    before = text[: frames[0].start()].replace(_HEADER, "").strip()
    return f"{file}:{frame['line']}: {after or before}"
