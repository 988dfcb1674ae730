"""Serves the web page from app/web, and the feature list that the page reads."""

from pathlib import Path
from typing import Any

from fastapi import APIRouter, Request
from fastapi.responses import FileResponse
from pydantic import BaseModel, Field
from starlette.responses import Response
from starlette.staticfiles import StaticFiles

from app._languages import LANGUAGES, Language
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
async def page() -> FileResponse:
    return FileResponse(FILES / "index.html", headers=HEADERS)
