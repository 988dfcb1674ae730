"""The web page. Its files lie in app/web and are served below /web."""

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
    # Photos that were chosen are shown from memory: blob and data.
    "Content-Security-Policy": "default-src 'self'; img-src 'self' blob: data:; object-src 'none'; base-uri 'none'; "
    "form-action 'self'; frame-ancestors 'none'",
    "X-Content-Type-Options": "nosniff",
    "Referrer-Policy": "no-referrer",
    # A page and scripts of two versions do not fit together: the browser asks each time, and mostly hears 304.
    "Cache-Control": "no-cache",
}
"""What the page and each of its files is sent with."""

router = APIRouter()


class PageFiles(StaticFiles):
    """The files of the page, with its headers."""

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


def features_of(settings: ApiSettings) -> Features:
    """Returns ``app.state.features``."""
    return Features(languages=list(LANGUAGES), questions=settings.model_kind != "builtin")


@router.get("/features")
async def features(request: Request) -> Features:
    """Returns the features that this deployment supports."""
    found: Features = request.app.state.features
    return found


@router.get("/", include_in_schema=False)
async def page() -> FileResponse:
    """The page."""
    return FileResponse(FILES / "index.html", headers=HEADERS)
