import re
from html.parser import HTMLParser
from pathlib import Path

import pytest

from app.rules import SITUATION_TAGS
from tests.common.app.fakes import Api

WEB = Path(__file__).parents[4] / "app" / "web"
SCRIPTS = sorted(WEB.glob("*.js"))
HANGUL = re.compile("[가-힣]")


class Page(HTMLParser):
    """Collects the page's assets, the ids that scripts look up, and the inline code that the CSP would block."""

    def __init__(self) -> None:
        super().__init__()
        self.ids: list[str] = []
        self.inline: list[str] = []
        self.assets: list[str] = []
        self.feed((WEB / "index.html").read_text(encoding="utf-8"))

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        attributes = dict(attrs)
        if name := attributes.get("id"):
            self.ids.append(name)
        self.inline += [f"<{tag} {name}>" for name in attributes if name == "style" or name.startswith("on")]
        if tag == "style" or (tag == "script" and not attributes.get("src")):
            self.inline.append(f"<{tag}>")
        links = (attributes.get("src"), attributes.get("href"))
        self.assets += [link for link in links if link and link.startswith("/web/")]


@pytest.fixture(scope="module")
def page() -> Page:
    return Page()


def imports(script: Path) -> list[str]:
    return re.findall(r'from "(/web/[^"]+)"', script.read_text(encoding="utf-8"))


def test_page_has_no_inline_script_or_style(page: Page) -> None:
    assert page.inline == [], "the content security policy blocks inline scripts and styles"


def test_every_asset_exists(page: Page) -> None:
    expected = {*page.assets, *(module for script in SCRIPTS for module in imports(script))}
    assert {link for link in expected if not (WEB / link.removeprefix("/web/")).is_file()} == set()


def test_every_script_is_used(page: Page) -> None:
    used = {*page.assets, *(module for script in SCRIPTS for module in imports(script))}
    assert {f"/web/{script.name}" for script in SCRIPTS} <= used


@pytest.mark.parametrize("script", SCRIPTS, ids=lambda script: script.name)
def test_every_element_that_a_script_looks_up_exists(script: Path, page: Page) -> None:
    looked_up = re.findall(r'\$\("([^"]+)"\)', script.read_text(encoding="utf-8"))
    assert set(looked_up) <= set(page.ids)


def test_element_ids_are_unique(page: Page) -> None:
    assert len(page.ids) == len(set(page.ids))


@pytest.mark.parametrize("script", SCRIPTS, ids=lambda script: script.name)
def test_scripts_never_inject_html(script: Path) -> None:
    markup = re.findall(r"innerHTML|outerHTML|insertAdjacentHTML|document\.write", script.read_text(encoding="utf-8"))
    assert markup == [], "a script inserts raw HTML, which allows cross-site scripting"


@pytest.mark.parametrize("path", sorted(WEB.rglob("*.*")), ids=lambda path: path.name)
def test_assets_reference_no_external_urls(path: Path) -> None:
    addresses = re.findall(r"(?:https?:)?//[a-z0-9.-]+\.[a-z]{2,}[^\s\"')]*", path.read_text(encoding="utf-8"))
    assert [address for address in addresses if address != "http://www.w3.org/2000/svg"] == []


def test_page_declares_korean_and_allows_zoom() -> None:
    html = (WEB / "index.html").read_text(encoding="utf-8")
    assert '<html lang="ko">' in html
    assert "user-scalable" not in html
    assert "maximum-scale" not in html


@pytest.mark.parametrize(("language", "heading"), [("ko", "이거, 어떻게 버리지?"), ("en", "How do I throw this away?")])
def test_page_is_served_with_its_texts(api: Api, language: str, heading: str) -> None:
    response = api.client.get("/", headers={"Accept-Language": language})
    assert f'<html lang="{language}">' in response.text
    assert f">{heading}</h1>" in response.text
    assert re.findall(r'data-text="\w+"[^>]*><', response.text) == []
    assert response.headers["Vary"] == "Accept-Language"


def keys(language: str) -> list[str]:
    """Returns the names of the exports and of their properties, in order."""
    texts = (WEB / f"{language}.js").read_text(encoding="utf-8")
    return re.findall(r"(?m)^(?:export const | +)([A-Za-z]+)(?: =|:)", texts)


def test_translations_have_same_keys() -> None:
    assert len(keys("ko")) > 100
    assert keys("ko") == keys("en")


def test_html_translation_keys_exist() -> None:
    named = re.findall(r'data-(?:text|alt|aria-label|placeholder)="(\w+)"', (WEB / "index.html").read_text("utf-8"))
    block = (WEB / "ko.js").read_text(encoding="utf-8").partition("};")[0]
    assert set(named) == set(re.findall(r"(?m)^  (\w+):", block))


def test_every_situation_tag_has_an_english_name() -> None:
    named = re.findall(r'(?m)^  (\w+): "[ -~]+",$', (WEB / "en.js").read_text(encoding="utf-8"))
    assert set(SITUATION_TAGS) <= set(named)


def test_korean_texts_are_korean() -> None:
    texts = re.sub(r"(?s)/\*\*.*?\*/", "", (WEB / "ko.js").read_text(encoding="utf-8"))
    sentences = [found for found in re.findall(r'"([^"\n]+)"|`([^`\n]+)`', texts) for found in found if " " in found]
    assert len(sentences) > 30
    assert [sentence for sentence in sentences if sentence.strip() and not HANGUL.search(sentence)] == []


def test_every_failure_kind_has_message() -> None:
    texts = (WEB / "ko.js").read_text(encoding="utf-8")
    block = re.search(r"^export const failures = \{\n(.*?)^\};", texts, re.MULTILINE | re.DOTALL)
    assert block
    worded = set(re.findall(r"^  (\w+): \{$", block[1], re.MULTILINE))
    scripts = "\n".join(script.read_text(encoding="utf-8") for script in SCRIPTS)
    used = set(re.findall(r'(?:new Failure|fail)\("(\w+)"', scripts))
    used |= {
        kind for kinds in re.findall(r"const kinds = \{([^}]*)\}", scripts) for kind in re.findall(r'"(\w+)"', kinds)
    }
    assert {"expired", "timedOut", "tooMany", "unreachable"} <= used, "this test no longer finds the kinds"
    assert used <= worded, "a failure kind has no message"
