"""A Markdown extension for the site: replaces each link to a file outside docs/ with the file's path.

Such links work on GitHub, but the site contains only docs/.
"""

import posixpath
from urllib.parse import urlsplit
from xml.etree.ElementTree import Element, SubElement

from markdown import Extension, Markdown
from markdown.treeprocessors import Treeprocessor
from zensical.extensions.context import ContextPreprocessor

_AFTER_INLINE_PATTERNS = 15
"""Markdown creates the links at priority 20, and higher priorities run first."""


class _SourceLinks(Treeprocessor):
    def run(self, root: Element) -> None:
        folder = posixpath.dirname(ContextPreprocessor.from_markdown(self.md).page.path)
        for link in list(root.iter("a")):
            address = urlsplit(link.get("href", ""))
            path = posixpath.normpath(posixpath.join("docs", folder, address.path))
            if not address.scheme and path.split("/")[0] != "docs":
                _show_path(link, path)


def _show_path(link: Element, path: str) -> None:
    link.tag = "span"
    link.attrib = {}
    if path not in "".join(link.itertext()):
        note = SubElement(link, "span")
        note.text = " ("
        code = SubElement(note, "code")
        code.text = path
        code.tail = " in the repository)"


class _Extension(Extension):
    def extendMarkdown(self, md: Markdown) -> None:
        md.treeprocessors.register(_SourceLinks(md), "source_links", _AFTER_INLINE_PATTERNS)


makeExtension = _Extension
