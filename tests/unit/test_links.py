"""Tests that Markdown links, and page references in the source, point to an existing file and heading."""

import re
import tomllib
from collections import Counter
from functools import cache
from pathlib import Path
from urllib.parse import unquote, urlsplit

import pytest

from tests.common.sources import ROOT, source_files

DOCS = ROOT / "docs"
CODE_BLOCK = re.compile(r"(?ms)^ *(`{3,})[^`\n]*\n.*?^ *\1$")
CODE_SPAN = re.compile(r"(`+)[^`]+\1")
LINK = re.compile(r"""(?m)(?:\]\(<?|^ *\[[^]^]+\]: +<?|<(?:a|img)\b[^>]*\b(?:href|src)=")([^\s)">]+)""")
ADDRESS = re.compile(r"(?<![\w/])docs/[\w/-]+\.md(?:#[\w-]+)?")


@cache
def anchors(page: Path) -> set[str]:
    """Returns the anchors that GitHub gives the page. It numbers repeated headings."""
    text = CODE_BLOCK.sub("", page.read_text())
    headings = (re.sub(r"\]\([^)]*\)", "", heading) for heading in re.findall(r"(?m)^#+ +(.+?) *$", text))
    slugs = Counter(re.sub(r"[^\w\- ]|[²³]", "", heading.lower()).replace(" ", "-") for heading in headings)
    repeated = (f"{slug}-{number}" for slug, count in slugs.items() for number in range(1, count))
    return {*slugs, *repeated, *re.findall(r'<a (?:id|name)="([^"]+)"', text)}


def problem(link: str, page: Path) -> str:
    """Returns what is wrong with a link on a page, or an empty string. Links to other sites are not checked."""
    address = urlsplit(link)
    if address.scheme:
        return ""
    target = (page.parent / unquote(address.path)).resolve() if address.path else page
    if not target.exists():
        return "no such file"
    if address.fragment and target.suffix == ".md" and unquote(address.fragment) not in anchors(target):
        return "no such heading"
    return ""


def broken_links(page: Path) -> dict[str, str]:
    prose = CODE_SPAN.sub("", CODE_BLOCK.sub("", page.read_text()))
    return {link: found for link in LINK.findall(prose) if (found := problem(link, page))}


def test_markdown_links_and_anchors_resolve() -> None:
    broken = [
        f"{page.relative_to(ROOT)}: {link}: {found}"
        for page in source_files("*.md")
        for link, found in broken_links(page).items()
    ]
    assert not broken, "\n".join(broken)


def test_pages_referenced_in_source_exist() -> None:
    broken = [
        f"{file.relative_to(ROOT)}: {address}: {found}"
        for file in source_files("*", "!tests/unit/**")
        for address in ADDRESS.findall(file.read_text(errors="replace"))
        if (found := problem(address, ROOT / "README.md"))
    ]
    assert not broken, "\n".join(broken)


def test_navigation_and_the_index_list_every_page() -> None:
    pages = {page.relative_to(DOCS).as_posix() for page in source_files("docs/**/*.md")} - {"README.md"}
    _home, *sections = tomllib.loads((ROOT / "zensical.toml").read_text())["project"]["nav"]
    assert {page for section in sections for listed in section.values() for page in listed} == pages
    assert not pages - set(LINK.findall((DOCS / "README.md").read_text())), "add these pages to docs/README.md"


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("[a](other.md#run-make-up) [b](other.md#limits-1) [c](#title) [d](https://example.org/gone.md)", {}),
        ("`[a](gone.md)`\n\n- item\n\n    ```python\n    call[0](gone)\n    ```", {}),
        ("[`a`](gone.md)", {"gone.md": "no such file"}),
        ('<img width="5" src="gone.jpg">', {"gone.jpg": "no such file"}),
        ("[a]: gone.md", {"gone.md": "no such file"}),
        ("[a](other.md#limits-2)", {"other.md#limits-2": "no such heading"}),
        ("[a](other.md#a-comment)", {"other.md#a-comment": "no such heading"}),
    ],
)
def test_link_check_reports_only_broken_links(tmp_path: Path, text: str, expected: dict[str, str]) -> None:
    (tmp_path / "other.md").write_text("# Run `make up`\n## Limits\n## Limits\n```sh\n# a comment\n```\n")
    (tmp_path / "page.md").write_text(f"# Title\n\n{text}\n")
    assert broken_links(tmp_path / "page.md") == expected
