"""Accessibility checks for the web page."""

from axe_playwright_python.sync_playwright import Axe
from playwright.sync_api import ViewportSize

from tests.common.pages import PHONE, ScanPage

SMALL_PHONE: ViewportSize = {"width": 320, "height": 568}
DESKTOP: ViewportSize = {"width": 1280, "height": 800}
MIN_TARGET_SIZE = 44
"""The minimum width and height of a touch target, in CSS pixels."""

_TOO_SMALL = """least => [...document.querySelectorAll("a, button, summary, input:not([type=file]), label[for]")]
    .filter(element => element.checkVisibility() && !element.matches(".field label"))
    .map(element => [element.id || element.htmlFor || element.textContent.trim(), element.getBoundingClientRect()])
    .filter(([, box]) => box.width < least || box.height < least)
    .map(([name, box]) => `${name}: ${box.width} x ${box.height}`)"""
_TOO_WIDE = """() => document.documentElement.scrollWidth > document.documentElement.clientWidth"""


def axe_findings(page: ScanPage) -> str:
    report = Axe().run(page.tab)
    return report.generate_report() if report.violations_count else ""


def assert_accessible(page: ScanPage) -> None:
    """Asserts that the current view is accessible in the light and dark themes, at each screen size."""
    # Disable transitions, so that colours are not checked in the middle of a fade.
    page.tab.emulate_media(reduced_motion="reduce")
    for size in (PHONE, DESKTOP):
        page.tab.set_viewport_size(size)
        for scheme in ("light", "dark"):
            page.tab.emulate_media(color_scheme=scheme)
            assert not axe_findings(page), f"at {size['width']} px, {scheme}: {axe_findings(page)}"
    for size in (SMALL_PHONE, PHONE):
        page.tab.set_viewport_size(size)
        assert not page.tab.evaluate(_TOO_WIDE), f"scrolls sideways at {size['width']} px"
        assert page.tab.evaluate(_TOO_SMALL, MIN_TARGET_SIZE) == [], (
            f"touch targets are too small at {size['width']} px"
        )
    page.tab.evaluate("document.documentElement.style.fontSize = '200%'")
    assert not page.tab.evaluate(_TOO_WIDE), "the page scrolls sideways at 200% text size"
    assert page.errors == []
