"""Reads each file once, and records why a file could not be read."""

import os
import sys
from pathlib import Path

from eco2._cli.check import signs
from eco2._cli.check.brokers import Brokers
from eco2._cli.check.contents import IS_TEMPLATE, Contents, read_contents
from eco2._cli.check.folders import read_sample
from eco2._cli.check.placeholders import needs_rendering
from eco2._cli.check.results import STANDARD_INPUT, Failure, Results, TooMuchInput, report_unread
from eco2._routing.files import Decoded, InputError, Position, decode_file, decode_stream

MOST_MIB = 1024


class Reader:
    def __init__(self, results: Results) -> None:
        self.files: dict[str, Contents] = {}
        """What each file contains, by its absolute path."""
        self.failed: set[str] = set()
        """The absolute paths of the unreadable files that may have a part of a topology."""
        self.brokers = Brokers()
        self._results = results
        self._size = 0

    def read(self, name: str, *, is_named: bool = False) -> Contents:
        """A file that the user has not named may be unrelated. Its faults then do not fail the command."""
        path = os.path.abspath(name)
        known = self.files.get(path)
        is_settled = known and (known.parts or known.manifests or path in self.failed or known.name == STANDARD_INPUT)
        if not known or (is_named and not is_settled):
            self._results.skipped.pop(name, None)
            contents = self.files[path] = self._read(name, is_named=is_named)
            self._results.problems += contents.unread
            self._results.sources.update(contents.templates.items())
            self._results.errors += [Failure(name, message) for message in contents.errors]
            if contents.unread or contents.errors:
                self.failed.add(path)
        return self.files[path]

    def decode(self, name: str) -> Decoded:
        decoded = decode_stream(sys.stdin.buffer) if name == STANDARD_INPUT else decode_file(Path(name))
        self._size += len(decoded.text)
        if self._size > MOST_MIB * 2**20:
            raise TooMuchInput(f"the files have more than {MOST_MIB} MiB. Name fewer folders, or use --exclude.")
        return decoded

    def _read(self, name: str, *, is_named: bool) -> Contents:
        text = None
        try:
            text, encoding = self.decode(name)
            if is_named or signs.WORTH_PARSING.search(text):
                self.brokers.add(os.path.abspath(name), text)
                return read_contents(name, text, encoding, is_named=is_named)
        except InputError as error:
            text = read_sample(name) if text is None and not is_named else text
            if not is_named and text is not None and not signs.mentions_topology(text, os.path.basename(name)):
                self._results.skipped[name] = "could not parse, and saw no sign of a topology in"
            elif not is_named and text and needs_rendering(name, text):
                return Contents(name, unread=[report_unread(Position(name, 1), "the file", IS_TEMPLATE)])
            else:
                return Contents(name, errors=[str(error)])
        return Contents(name)
