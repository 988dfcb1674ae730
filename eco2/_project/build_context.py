"""Lists the files that an image is built from. The same files produce the same checksum, and thus the same tag."""

import hashlib
import os
import re
import shutil
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from eco2._base.console import replace_control_characters, say_to_stderr
from eco2._base.errors import CliError
from eco2._base.text import read_ignore_file
from eco2._project.dockerfile import DockerfileSources
from eco2._project.ignore_rules import IgnoreRules
from eco2._project.private_files import PrivateFiles

_MAX_NAMES = 10
_STACK_FILE = re.compile(r"Pulumi\.[^/]+\.yaml")
_IGNORE_FILES = (".dockerignore", ".containerignore")
_NEVER_COPIED = (".lab", "__pycache__")
"""The lab's folder holds its keys and its nodes' disks, and bytecode can hold the values of private settings."""
_POLICY_FILE = re.compile(r"policies/[^/]+\.json")


def hash_build_context(context: Path, dockerfile: Path) -> str:
    """Hashes the Dockerfile, and the names and contents of the files that it reads. Raises ``CliError``."""
    try:
        digest = hashlib.sha256(dockerfile.read_bytes())
        files, _ = _split_context(context, dockerfile)
        # Each commit and each clone changes Git's folder.
        if not DockerfileSources(context, dockerfile).names_history:
            files = [path for path in files if ".git" not in path.split("/")]
        for path in files:
            if not path.endswith("/") and not _is_written_by_setup(context, path):
                digest.update(b"\0" + os.fsencode(path) + b"\0" + _file_digest(context / path))
    except OSError as error:
        raise CliError(f"{error.filename}, which the image is built from, cannot be read: {error.strerror}.") from None
    return digest.hexdigest()[:12]


@contextmanager
def stage_build_context(context: Path, dockerfile: Path) -> Iterator[Path]:
    """Yields a copy of the files that the Dockerfile reads, and names the private ones that it omits.

    A copy works with every builder, whereas only some of them accept a second ignore file. Raises ``CliError``.
    """
    with tempfile.TemporaryDirectory(prefix="eco2-build-") as folder:
        copy = Path(folder, "context")
        try:
            files, private = _split_context(context, dockerfile)
            _copy_files(context, copy, files)
        except OSError as error:
            raise CliError(f"{context}, which the image is built from, cannot be copied: {error}.") from None
        if private:
            say_to_stderr(_describe_private_files(private, find_ignore_file(context).name))
        yield copy


def find_ignore_file(project: Path) -> Path:
    """Returns the file that Docker reads for the project's Dockerfile. It may be missing."""
    own = project / "Dockerfile.dockerignore"
    return own if own.is_file() else project / ".dockerignore"


def _split_context(context: Path, dockerfile: Path) -> tuple[list[str], list[str]]:
    """Returns the paths to build from, and the private files and folders that the ignore files would let in."""
    ignored = _ignore_files(context, dockerfile)
    exceptions = [pattern for rules in ignored for pattern in rules.exceptions]
    sources = DockerfileSources(context, dockerfile)
    private = PrivateFiles(context, dockerfile, sources.patterns, exceptions)
    reasons = {path: private.find_private_part(path) for path in filter(sources.reads, _list_paths(context, ignored))}
    omitted = (part for path, part in reasons.items() if part and not path.endswith("/"))
    return [path for path, part in reasons.items() if not part], list(dict.fromkeys(omitted))


def _copy_files(context: Path, copy: Path, paths: list[str]) -> None:
    """Also copies the ignore files, because the builder understands more patterns than ``IgnoreRules``."""
    copy.mkdir()
    for path in paths:
        source, target = context / path, copy / path
        (target if path.endswith("/") else target.parent).mkdir(parents=True, exist_ok=True)
        if path not in _IGNORE_FILES and (source.is_file() or source.is_symlink()):
            shutil.copy2(source, target, follow_symlinks=False)
    for name in _IGNORE_FILES:
        if (context / name).is_file():
            shutil.copy2(context / name, copy / name)
    for folder in copy.rglob("*"):
        if folder.is_dir() and not folder.is_symlink():
            shutil.copymode(context / folder.relative_to(copy), folder)


def _describe_private_files(private: list[str], ignore_file: str) -> str:
    names = [replace_control_characters(path) for path in sorted(private, key=lambda path: path.startswith("."))]
    more = f" and {len(names) - _MAX_NAMES} more" if len(names) > _MAX_NAMES else ""
    return (
        f"The image is built without these files, which are private or which Git ignores: "
        f"{', '.join(names[:_MAX_NAMES])}{more}. To include one, add a line such as !{names[0]} to {ignore_file}."
    )


def _ignore_files(context: Path, dockerfile: Path) -> list[IgnoreRules]:
    """Returns the ignore files that Docker or Podman may use."""
    docker = [Path(f"{dockerfile}.dockerignore"), context / ".dockerignore"]
    files = [*docker, Path(f"{dockerfile}.containerignore"), context / ".containerignore"]
    found = [IgnoreRules(read_ignore_file(file)) for file in files if file.is_file()]
    return found if any(file.is_file() for file in docker) else [IgnoreRules("")]


def _list_paths(context: Path, ignored: list[IgnoreRules], below: str = "") -> Iterator[str]:
    """Yields the files, and the folders with a final slash."""
    names = sorted(set(os.listdir(context / below)).difference(_NEVER_COPIED))
    if below and not all(rules.is_ignored(below.rstrip("/")) for rules in ignored):
        yield below
    for name in names:
        path = below + name
        if (context / path).is_dir() and not (context / path).is_symlink():
            if not all(rules.ignores_whole_folder(path) for rules in ignored):
                yield from _list_paths(context, ignored, f"{path}/")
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
