"""Lists the files that an image is built from. The same files produce the same checksum, and thus the same tag."""

import hashlib
import os
import posixpath
import re
from collections.abc import Iterator
from pathlib import Path

from eco2._base.console import replace_control_characters, say_to_stderr
from eco2._base.errors import CliError

PRIVATE_FILES = ("**/*.dump", "**/.env", "**/.env.*", "Pulumi.*.yaml")
"""The patterns of database dumps, passwords and stack files, which do not belong in an image."""

_EXAMPLE_SUFFIXES = (".example", ".sample", ".template")
_MAX_NAMES = 5
_STACK_FILE = re.compile(r"Pulumi\.[^/]+\.yaml")
_POLICY_FILE = re.compile(r"policies/[^/]+\.json")
_WILDCARDS = {"**/": "(?:.*/)?", "**": ".*", "*": "[^/]*", "?": "[^/]"}


class IgnoreRules:
    """The rules of a .dockerignore. Unsupported patterns exclude nothing, so that no change goes unnoticed."""

    def __init__(self, text: str) -> None:
        self._rules: list[tuple[re.Pattern[str], bool]] = []
        for line in text.splitlines():
            is_exception = line.strip().startswith("!")
            pattern = line.strip().removeprefix("!").strip()
            if line.startswith("#") or not pattern:
                continue
            if not re.search(r"[\[\\]", pattern):
                self._rules.append((_pattern_to_regex(pattern), is_exception))
            elif is_exception:
                self._rules.append((_pattern_to_regex("**"), True))

    def is_ignored(self, path: str) -> bool:
        """Returns whether the path is ignored. The last rule that matches it or a parent folder decides."""
        return next((not is_exception for rule, is_exception in reversed(self._rules) if rule.fullmatch(path)), False)

    def ignores_whole_folder(self, folder: str) -> bool:
        for rule, is_exception in reversed(self._rules):
            if is_exception or rule.fullmatch(folder):
                return not is_exception
        return False


def hash_build_context(context: Path, dockerfile: Path) -> str:
    """Hashes the Dockerfile, and the names and contents of the build context's files. Raises ``CliError``."""
    try:
        digest = hashlib.sha256(dockerfile.read_bytes())
        for path in _list_context_files(context, _ignore_files(context, dockerfile)):
            if not _is_written_by_setup(context, path):
                digest.update(b"\0" + os.fsencode(path) + b"\0" + _file_digest(context / path))
    except OSError as error:
        raise CliError(f"{error.filename}, which the image is built from, cannot be read: {error.strerror}.") from None
    return digest.hexdigest()[:12]


def find_ignore_file(project: Path) -> Path:
    """Returns the file that Docker reads for the project's Dockerfile. It may be missing."""
    own = project / "Dockerfile.dockerignore"
    return own if own.is_file() else project / ".dockerignore"


def warn_of_private_files(project: Path) -> None:
    """Names the private files that `COPY . .` would put into the project's image."""
    file = find_ignore_file(project)
    private = IgnoreRules("\n".join(PRIVATE_FILES))
    try:
        # The lab's folder holds the disks of its nodes.
        rules = IgnoreRules((file.read_text("utf-8-sig", "replace") if file.is_file() else "") + "\n.lab")
        paths = filter(private.is_ignored, _list_context_files(project, [rules]))
        found = [replace_control_characters(path) for path in paths if not path.endswith(_EXAMPLE_SUFFIXES)]
    except OSError as error:
        say_to_stderr(f"warning: cannot look for private files in {error.filename}: {error.strerror}.")
        return
    if found:
        more = f" and {len(found) - _MAX_NAMES} more" if len(found) > _MAX_NAMES else ""
        say_to_stderr(
            f"warning: the Dockerfile can copy {', '.join(found[:_MAX_NAMES])}{more} into the image. To keep them out, "
            f"add these lines to {file.name}:" + "".join(f"\n  {pattern}" for pattern in PRIVATE_FILES)
        )


def _pattern_to_regex(pattern: str) -> re.Pattern[str]:
    pieces = re.findall(r"\*\*/|\*\*|.", posixpath.normpath(pattern).lstrip("/"))
    return re.compile("".join(_WILDCARDS.get(piece) or re.escape(piece) for piece in pieces) + "(?:/.*)?")


def _ignore_files(context: Path, dockerfile: Path) -> list[IgnoreRules]:
    """Returns the ignore files that Docker or Podman may use."""
    docker = [Path(f"{dockerfile}.dockerignore"), context / ".dockerignore"]
    files = [*docker, Path(f"{dockerfile}.containerignore"), context / ".containerignore"]
    found = [IgnoreRules(file.read_text("utf-8-sig", "replace")) for file in files if file.is_file()]
    return found if any(file.is_file() for file in docker) else [IgnoreRules("")]


def _list_context_files(context: Path, ignored: list[IgnoreRules], below: str = "") -> Iterator[str]:
    for name in sorted(os.listdir(context / below)):
        path = below + name
        if (context / path).is_dir() and not (context / path).is_symlink():
            if not all(rules.ignores_whole_folder(path) for rules in ignored):
                yield from _list_context_files(context, ignored, f"{path}/")
        elif not all(rules.is_ignored(path) for rules in ignored):
            yield path


def _is_written_by_setup(context: Path, path: str) -> bool:
    """Setup writes the image's name into these files, so the name cannot depend on them."""
    if _POLICY_FILE.fullmatch(path):
        return (context / "policies" / "PulumiPolicy.yaml").is_file()
    return _STACK_FILE.fullmatch(path) is not None


def _file_digest(file: Path) -> bytes:
    if file.is_symlink():
        return b"link " + os.fsencode(os.readlink(file))
    if not file.is_file():
        return b"special"
    with file.open("rb") as opened:
        kind = b"program " if file.stat().st_mode & 0o100 else b"file "
        return kind + hashlib.file_digest(opened, "sha256").digest()
