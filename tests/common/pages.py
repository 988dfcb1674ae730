"""Drives the web page through its states in a real browser."""

import re
import shutil
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import pillow_heif
from PIL import Image
from playwright.sync_api import Browser, BrowserContext, Error, Locator, Page, Request, Route, expect, sync_playwright

from app.domain.languages import Language
from app.rules.advice import summarize_item
from lab.clients.waiting import wait_for

SUBMIT = re.compile("/classify/async$")
STATUS = re.compile(r"/task/[^/]+/status\?")
EVENTS = re.compile("/task/[^/]+/events$")
ME = re.compile("/me$")
PHONE = {"width": 390, "height": 844}

# Disable the browser's background services, so that it connects only to the lab.
_QUIET = [
    "--no-sandbox",
    "--disable-gpu",
    "--disable-quic",
    "--no-first-run",
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-sync",
]
_NETWORK_CHANGED = "net::ERR_NETWORK_CHANGED"
"""Chromium aborts requests when this machine's addresses change, which other tests' containers can cause."""
_UNSTABLE = "this machine's network addresses keep changing"
_LOADS = 5
_SLOW_BYTES_PER_SECOND = 50
_SCAN_MS = 60_000
_ANSWERING = re.compile("^(66|100)$")
"""The progress values from the answer step onwards."""
_READ_DATABASES = """async () => {
    const result = (request) => new Promise((resolve) => (request.onsuccess = () => resolve(request.result)));
    const stored = [];
    for (const { name } of await indexedDB.databases()) {
        const database = await result(indexedDB.open(name));
        for (const store of database.objectStoreNames) {
            stored.push(...(await result(database.transaction(store).objectStore(store).getAll())));
        }
    }
    return Promise.all(stored.map((value) => new Blob([value]).slice(0, 100).text()));
}"""

# On two busy cores, resizing a photo can exceed Playwright's default timeout of five seconds.
expect.set_options(timeout=60_000)


@contextmanager
def chromium() -> Iterator[Browser]:
    """Runs a headless browser. While it runs, this thread cannot run another event loop."""
    # If Chromium is not on the PATH, Playwright uses its own, which `make browser` installs.
    program = shutil.which("chromium")
    with sync_playwright() as playwright:
        started = playwright.chromium.launch(executable_path=program, args=_QUIET)
        yield started
        started.close()


def is_korean(text: str) -> bool:
    """Whether most of a text's letters are Korean."""
    letters = [character for character in text if character.isalpha()]
    return sum("가" <= letter <= "힣" for letter in letters) > len(letters) / 2


@dataclass(frozen=True)
class Submission:
    """A photo upload to the API."""

    key: str
    """The Idempotency-Key header."""
    form: bytes
    """The form without its multipart boundary, which differs between requests."""


@dataclass
class ScanPage:
    """One browser tab with the page. ``submissions`` records each photo that it sends."""

    tab: Page
    address: str
    submissions: list[Submission] = field(default_factory=list)
    errors: list[str] = field(default_factory=list)
    """Script errors and content security policy violations. A working page has none."""
    _network_changed: bool = False

    def __post_init__(self) -> None:
        self.tab.on("request", self._note)
        self.tab.on("requestfailed", self._note_failure)
        self.tab.on("pageerror", lambda error: self.errors.append(str(error)))
        self.tab.on("console", lambda message: self.errors.append(message.text) if "Policy" in message.text else None)

    def _note(self, request: Request) -> None:
        if SUBMIT.search(request.url):
            boundary = request.headers["content-type"].partition("boundary=")[2].encode()
            form = (request.post_data_buffer or b"").replace(boundary, b"")
            self.submissions.append(Submission(request.headers["idempotency-key"], form))

    def _note_failure(self, request: Request) -> None:
        self._network_changed |= request.failure == _NETWORK_CHANGED

    @property
    def context(self) -> BrowserContext:
        return self.tab.context

    def find(self, selector: str) -> Locator:
        return self.tab.locator(selector)

    def open(self, fragment: str = "") -> None:
        """Loads the page, even if only the URL fragment has changed."""

        def visit() -> None:
            self.tab.goto("about:blank")
            self.tab.goto(f"{self.address}/{fragment}")

        self._load(visit)

    def reload(self) -> None:
        self._load(self.tab.reload)

    def _load(self, navigate: Callable[[], object]) -> None:
        """Repeats the navigation if a network change aborts one of its requests."""
        for _ in range(_LOADS):
            self._network_changed = False
            try:
                navigate()
            except Error as error:
                if _NETWORK_CHANGED not in error.message:
                    raise
            else:
                if not self._network_changed:
                    return
        raise AssertionError(_UNSTABLE)

    def expect_after_reload(self, element: Locator) -> None:
        """Waits for an element while the page reloads itself. Reloads again if a network change aborts a request."""

        def is_visible() -> bool:
            if self._network_changed:
                # The page's own reload can interrupt this one.
                with suppress(Error):
                    self.reload()
            return element.is_visible()

        wait_for(f"{element} to be visible", is_visible)

    def retry(self, button: str, url: re.Pattern[str]) -> Request:
        """Activates a retry button by keyboard, and returns its request. Repeats if a network change aborts it."""
        for _ in range(_LOADS):
            self.press_until(button)
            with self.tab.expect_request(url) as sent:
                self.tab.keyboard.press("Enter")
            if sent.value.response() or sent.value.failure != _NETWORK_CHANGED:
                return sent.value
        raise AssertionError(_UNSTABLE)

    def status(self) -> dict[str, Any]:
        """Fetches the scan's status directly from the API, unaffected by faults in the page's requests."""
        scan = self.tab.url.partition("=")[2]
        return self.tab.request.get(f"{self.address}/task/{scan}/status").json()

    def read_storage(self) -> str:
        """Returns all that the page has stored outside IndexedDB."""
        return self.tab.evaluate("JSON.stringify([localStorage, sessionStorage, history.state])")

    def read_large_photos(self) -> list[str]:
        """Returns the first bytes of each value in IndexedDB as text, after the pending transactions."""
        return self.tab.evaluate(_READ_DATABASES)

    def choose(self, photo: Path) -> None:
        self.tab.set_input_files("#photo", photo)
        expect(self.find("#preview")).to_be_visible()
        expect(self.find("#preparing")).to_be_hidden()

    def ask(self, photo: Path) -> None:
        """Sends a photo from the start view."""
        self.choose(photo)
        self.find("#submit").click()

    @contextmanager
    def slow_upload(self) -> Iterator[None]:
        """Limits the upload rate, so that no photo arrives during the block."""
        session = self.context.new_cdp_session(self.tab)
        conditions = {"offline": False, "latency": 0, "downloadThroughput": -1}
        session.send("Network.enable")
        session.send("Network.emulateNetworkConditions", conditions | {"uploadThroughput": _SLOW_BYTES_PER_SECOND})
        yield
        session.send("Network.emulateNetworkConditions", conditions | {"uploadThroughput": -1})

    def press_until(self, selector: str, key: str = "Tab", most: int = 12) -> None:
        """Presses a key until the element has the focus. Raises AssertionError if it never does."""
        for _ in range(most):
            if self.find(selector).evaluate("element => element === document.activeElement"):
                return
            self.tab.keyboard.press(key)
        raise AssertionError(f"{selector} cannot be reached with the keyboard")

    def expect_item(self) -> None:
        """Waits until the page shows the recognised object and the second model call is in progress."""
        expect(self.find("#thing")).not_to_be_empty(timeout=_SCAN_MS)
        expect(self.find("#bar")).to_have_attribute("aria-valuenow", _ANSWERING, timeout=_SCAN_MS)

    def expect_answer(self) -> None:
        expect(self.find("#answer")).to_be_visible(timeout=_SCAN_MS)
        expect(self.find("#bar")).to_have_attribute("aria-valuenow", "100")
        assert self.find("#how-steps li").count() >= 1, "the disposal steps are not shown"

    def expect_failure(self, title: str, timeout_ms: float = _SCAN_MS) -> str:
        """Waits for the failure view, and returns the sentence below its title."""
        expect(self.find("#failure-title")).to_have_text(title, timeout=timeout_ms)
        expect(self.find("#failure-title")).to_be_focused()
        reason = self.find("#failure-text").inner_text()
        assert is_korean(reason), f"the error message is not in Korean: {reason!r}"
        return reason


@dataclass
class FailingRoute:
    """A route that rejects the first ``times`` requests with a status, and lets later ones through."""

    status: int
    headers: dict[str, str]
    times: int = 1

    def __call__(self, route: Route) -> None:
        self.times -= 1
        if self.times < 0:
            route.continue_()
        else:
            headers = {"content-type": "application/problem+json", **self.headers}
            route.fulfill(status=self.status, headers=headers, body='{"title": "x", "detail": "An English sentence."}')


@contextmanager
def held_requests(page: ScanPage, url: re.Pattern[str]) -> Iterator[None]:
    """Keeps requests from the server until the block ends."""
    held: list[Route] = []
    is_holding = True
    page.tab.route(url, lambda route: held.append(route) if is_holding else route.continue_())
    yield
    is_holding = False
    for route in held:
        route.continue_()


def write_large_heic(photo: Path, folder: Path) -> Path:
    """Returns a HEIC of 5 MB. Chromium cannot scale it down, and it does not fit into sessionStorage."""
    heic = folder / "IMG_0002.HEIC"
    with Image.open(photo) as picture:
        pillow_heif.from_pillow(picture).save(heic)
    padding = 5_000_000
    with heic.open("ab") as file:
        file.write(padding.to_bytes(4) + b"free".ljust(padding - 4, b"\0"))
    return heic


def amend_status(page: ScanPage, part: str, **fields: object) -> None:
    """Adds fields that the stand-in model does not report to a status' "result" or "partial_result"."""

    def amended(route: Route) -> None:
        status = route.fetch().json()
        route.fulfill(json=status | {part: status[part] and status[part] | fields})

    page.tab.route(EVENTS, lambda route: route.abort())
    page.tab.route(STATUS, amended)


def describe_guesses(language: Language, probabilities: dict[str, float]) -> list[dict[str, object]]:
    return [
        summarize_item(item, language).model_dump() | {"probability": value} for item, value in probabilities.items()
    ]
