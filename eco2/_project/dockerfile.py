"""Finds the files of a build context that a Dockerfile reads."""

import json
import posixpath
import re
import shlex
from collections.abc import Iterator
from pathlib import Path, PurePosixPath

from eco2._base.text import read_text

_EVERYTHING = "."
_COMMENT = re.compile(r"(?m)^[ \t]*(#.*)?\n")
_INSTRUCTION = re.compile(r"(?im)^[ \t]*(?:ONBUILD[ \t]+)?(COPY|ADD|RUN)[ \t]+((?:--\S+[ \t]+)*)(.*)")
_UNCERTAIN = re.compile(r"(?im)^[ \t]*(#\s*escape\s*=|(FROM|ARG)\s.*onbuild)")
"""Matches another escape character, and a base image whose name shows that it copies files itself."""
_NOT_LITERAL = re.compile(r"[*?\[$\\]")


class DockerfileSources:
    """The paths that COPY, ADD and the bind mounts of RUN name. In doubt, a file counts as read."""

    def __init__(self, context: Path, dockerfile: Path) -> None:
        text = read_text(dockerfile, errors="surrogateescape").replace("\r\n", "\n")
        self.patterns = [_normalize(source) for source in _list_sources(text)]
        # A link can lead anywhere in the context.
        self._reads_everything = (
            not self.patterns
            or _EVERYTHING in self.patterns
            or _UNCERTAIN.search(text) is not None
            or any(_may_follow_link(context, pattern) for pattern in self.patterns)
        )

    @property
    def names_history(self) -> bool:
        """Whether the Dockerfile asks for Git's history, for example to derive a version."""
        return any(".git" in pattern.split("/") for pattern in self.patterns)

    def reads(self, path: str) -> bool:
        return self._reads_everything or any(_may_match(pattern, path) for pattern in self.patterns)


def _list_sources(text: str) -> Iterator[str]:
    for instruction, flags, arguments in _INSTRUCTION.findall(re.sub(r"\\[ \t]*\n", "", _COMMENT.sub("", text))):
        if instruction.upper() == "RUN":
            yield from _list_mounted_sources(flags)
        elif "--from=" not in flags:
            yield from _split_arguments(arguments)[:-1]


def _list_mounted_sources(flags: str) -> Iterator[str]:
    for mount in re.findall(r"--mount=(\S+)", re.sub("[\"']", "", flags)):
        options = dict(option.partition("=")[::2] for option in mount.split(","))
        if options.get("type", "bind") == "bind" and "from" not in options:
            yield options.get("source") or options.get("src") or _EVERYTHING


def _split_arguments(text: str) -> list[str]:
    try:
        return [str(word) for word in json.loads(text)] if text.startswith("[") else shlex.split(text)
    except ValueError:
        return [_EVERYTHING, ""]


def _normalize(source: str) -> str:
    """Builders resolve a source as if the context were the root folder."""
    return posixpath.normpath(f"/{source}").lstrip("/") or _EVERYTHING


def _may_match(pattern: str, path: str) -> bool:
    """A wildcard matches within a name, whereas a variable or ``**`` can stand for any path."""
    if "$" in pattern or "**" in pattern or "[" in pattern or "\\" in pattern:
        return path.startswith(_NOT_LITERAL.split(pattern)[0])
    names = PurePosixPath(path).parts[: pattern.count("/") + 1]
    return PurePosixPath("/", *names).match(f"/{pattern}")


def _may_follow_link(context: Path, pattern: str) -> bool:
    parts = re.sub(r"[^/]*(\$|\*\*).*", "*", pattern).split("/")
    steps = ("/".join(parts[: count + 1]) for count in range(len(parts)))
    return any(path.is_symlink() for step in steps for path in context.glob(step))
