"""Reads the accepted categories of each photo from a folder's labels.csv, or from the names of its subfolders."""

import csv
import io
import unicodedata
from collections.abc import Collection, Iterator
from pathlib import Path

from eco2._base.errors import CliError
from eco2._base.text import EncodingError, decode, read_unicode

NO_WASTE = "미분류"

_TABLE = "labels.csv"
_COLUMNS = ("file", "accepted")
_SUFFIXES = {".avif", ".bmp", ".gif", ".heic", ".heif", ".jfif", ".jpeg", ".jpg", ".png", ".tif", ".tiff", ".webp"}
_IGNORED = {"@eaDir", "@Recycle", "@__thumb", "#recycle", "#snapshot", "$RECYCLE.BIN", "__MACOSX"}
"""Folders in which NAS systems, Windows and macOS keep thumbnails, metadata or deleted files."""


def category_of_rule(rule: str) -> str:
    """Returns a rule's name without its major category, in NFC because macOS decomposes Hangul in file names."""
    return unicodedata.normalize("NFC", rule).strip().rpartition("_")[2]


def read_labels(folder: Path, known: Collection[str]) -> dict[Path, tuple[str, ...]]:
    """Returns the accepted categories of each photo. Raises ``CliError`` with the location and the cause."""
    if not folder.is_dir():
        raise CliError(f"{folder} is not a folder")
    labels: dict[Path, tuple[str, ...]] = {}
    for location, photo, label in (
        _labels_from_table(folder / _TABLE) if (folder / _TABLE).is_file() else _labels_from_subfolders(folder)
    ):
        accepted = tuple(map(category_of_rule, label.split("|")))
        if unknown := [name for name in accepted if name not in known]:
            raise CliError(
                f"{location}: {unknown[0]!r} is not a category. Valid categories: {', '.join(sorted(known))}"
            )
        if labels.setdefault(photo, accepted) != accepted:
            raise CliError(
                f"{location}: {photo.name} already has another label. List all its labels in one row, separated by |"
            )
    if not labels:
        raise CliError(
            f"{folder} has no labelled photos: sort them into folders such as 금속류, or list them in {_TABLE}"
        )
    return labels


def _labels_from_subfolders(folder: Path) -> Iterator[tuple[str, Path, str]]:
    for photo in _find_photos_recursively(folder, ()):
        parts = photo.relative_to(folder).parts
        if len(parts) == 1:
            raise CliError(f"{photo} has no label: move it into a folder such as 금속류, or write a {_TABLE}")
        yield str(folder / parts[0]), photo, parts[0]


def _find_photos_recursively(folder: Path, parents: tuple[Path, ...]) -> Iterator[Path]:
    """Follows symbolic links, except those that lead back to a folder on the way here."""
    if (real := folder.resolve()) in parents:
        return
    try:
        entries = sorted(
            entry for entry in folder.iterdir() if not entry.name.startswith(".") and entry.name not in _IGNORED
        )
    except OSError as error:
        raise CliError(f"cannot read the folder {folder}: {error.strerror}") from error
    for entry in entries:
        if not entry.exists():
            raise CliError(f"{entry} is a broken link. Repair it or delete it")
        if entry.is_dir():
            yield from _find_photos_recursively(entry, (*parents, real))
        elif entry.suffix.lower() in _SUFFIXES:
            yield entry


def _labels_from_table(table: Path) -> Iterator[tuple[str, Path, str]]:
    try:
        for line, name, label in _parse_rows(_decode_table(table)):
            location = f"{table}, line {line}"
            spellings = (table.parent / unicodedata.normalize(form, name.replace("\\", "/")) for form in ("NFC", "NFD"))
            photo = next(filter(Path.is_file, spellings), None)
            if photo is None:
                raise CliError(f"{location}: there is no file {name!r}")
            yield location, photo, label
    except (csv.Error, OSError) as error:
        raise CliError(f"{table}: {error}") from error


def _parse_rows(text: str) -> Iterator[tuple[int, str, str]]:
    """Yields the line number, file and label of each row. The header determines the delimiter."""
    for delimiter in ",;\t":
        reader = csv.reader(io.StringIO(text, newline=None), delimiter=delimiter, skipinitialspace=True)
        headers = ([cell.strip().lower() for cell in row] for row in reader)
        if header := next((header for header in headers if set(_COLUMNS) <= set(header)), None):
            break
    else:
        raise csv.Error(f"no line names the columns {' and '.join(_COLUMNS)}, separated by a comma, semicolon or tab")
    for row in reader:
        cells = dict(zip(header, row, strict=False))
        name, label = (cells.get(column, "").strip() for column in _COLUMNS)
        if name or label:
            yield reader.line_num, name, label


def _decode_table(table: Path) -> str:
    """Decodes the table. Excel writes CP949 on Korean Windows, and UTF-16 for "Unicode text"."""
    try:
        return read_unicode(table)[0]
    except EncodingError:
        # A wrong guess is noticed, because each label must be a category and each file must exist.
        return decode(table.read_bytes(), table, "cp949")
