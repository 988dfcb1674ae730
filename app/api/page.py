"""Serves the web page from app/web, and the feature list that the page reads."""

import html
import re
from pathlib import Path
from typing import Any

from fastapi import APIRouter, Request
from fastapi.responses import HTMLResponse
from pydantic import BaseModel, Field
from starlette.responses import Response
from starlette.staticfiles import StaticFiles

from app.api.language import AcceptLanguage, negotiate_language
from app.domain.languages import LANGUAGES, Language
from app.settings import ApiSettings

FILES = Path(__file__).parent.parent / "web"

HEADERS = {
    # The page shows chosen photos from blob: and data: URLs.
    "Content-Security-Policy": "default-src 'self'; img-src 'self' blob: data:; object-src 'none'; base-uri 'none'; "
    "form-action 'self'; frame-ancestors 'none'",
    "X-Content-Type-Options": "nosniff",
    "Referrer-Policy": "no-referrer",
    # Browsers must revalidate every file, so that they never mix files of two releases.
    "Cache-Control": "no-cache",
}
"""The response headers of the page and its files."""

_PAGE_TEXT = re.compile(r'^  (\w+): "(.*)",$', re.MULTILINE)
_TEXT_ELEMENT = re.compile(r'(data-text="(\w+)"[^>]*>)[^<]*')

router = APIRouter()


class PageFiles(StaticFiles):
    """Serves the page's files with ``HEADERS``."""

    def __init__(self) -> None:
        super().__init__(directory=FILES)

    def file_response(self, *args: Any, **kwargs: Any) -> Response:
        response = super().file_response(*args, **kwargs)
        response.headers.update(HEADERS)
        return response


class Features(BaseModel):
    """What this deployment supports."""

    languages: list[Language] = Field(description="The supported languages.")
    questions: bool = Field(description="Whether the model answers `user_input`. The built-in model does not.")
    model_timeout_seconds: float = Field(description="How long one call to the model may take. A scan makes two.")


def list_enabled_features(settings: ApiSettings) -> Features:
    """Returns ``app.state.features``."""
    return Features(
        languages=list(LANGUAGES),
        questions=settings.model_kind != "builtin",
        model_timeout_seconds=settings.model_timeout_seconds,
    )


@router.get("/features")
async def features(request: Request) -> Features:
    """Returns the features that this deployment supports."""
    enabled: Features = request.app.state.features
    return enabled


@router.get("/", include_in_schema=False)
def page(accept_language: AcceptLanguage = None) -> HTMLResponse:
    """Serves the page with its texts, so that users can read it while its scripts load."""
    language = negotiate_language(accept_language)
    headers = HEADERS | {"Content-Language": language, "Vary": "Accept-Language"}
    return HTMLResponse(_render_page(language), headers=headers)


def _render_page(language: Language) -> str:
    """Fills index.html from the first object of the language's script, as texts.js does in the browser."""
    script = (FILES / f"{language}.js").read_text(encoding="utf-8")
    texts = dict(_PAGE_TEXT.findall(script.partition("};")[0]))
    markup = (FILES / "index.html").read_text(encoding="utf-8")
    markup = _TEXT_ELEMENT.sub(lambda match: match[1] + html.escape(texts[match[2]]), markup)
    return markup.replace('<html lang="ko">', f'<html lang="{language}">')
