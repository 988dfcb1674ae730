"""The user's own routes: what they have scanned and earned, the secret of their webhooks, and their erasure."""

import logging
from datetime import UTC, datetime
from http import HTTPStatus

import grpc
from fastapi import APIRouter, Response
from pydantic import BaseModel, Field

from app.api._language import LanguageOfRequest
from app.api.classify import UserId
from app.api.problems import RETRY_SECONDS, Problem, documented
from app.api.services import ServicesOfApp
from app.api.webhooks import NO_WEBHOOKS
from app.character._translations import for_clients
from app.character.client import read_character
from app.erasure import erase
from app.rules.advice import category_name

logger = logging.getLogger(__name__)

router = APIRouter()


class CategoryScans(BaseModel):
    """The scans of one category."""

    major_category: str = Field(description="The category of the things.")
    middle_category: str | None = Field(description="Only recyclable waste has one.")
    category: str | None = Field(description="The display name of the category, or null for unidentified things.")
    count: int = Field(description="How many scans were completed.")


class OwnedCharacter(BaseModel):
    """A character that the user has earned."""

    code: str = Field(description="The character's id, which is the same in all languages.")
    name: str = Field(description="What it is called.")
    type: str = Field(description="What kind of character it is.")
    dialog: str = Field(description="What it says.")
    granted_at: datetime = Field(description="When it was earned.")


class User(BaseModel):
    """What a user has scanned and earned."""

    scans: list[CategoryScans] = Field(description="The completed scans by category, the most frequent one first.")
    characters: list[OwnedCharacter] = Field(description="The characters that were earned, the last one first.")
    last_visit: datetime | None = Field(description="When the last scan was completed.")


class WebhookSecret(BaseModel):
    """What the user's webhooks are signed with."""

    secret: str = Field(description="The secret, as libraries for Standard Webhooks take it.")


@router.get(
    "/me", responses=documented(HTTPStatus.BAD_REQUEST, HTTPStatus.UNPROCESSABLE_ENTITY, HTTPStatus.SERVICE_UNAVAILABLE)
)
async def me(response: Response, user: UserId, services: ServicesOfApp, language: LanguageOfRequest) -> User:
    """What the user has scanned and earned."""
    try:
        found = await services.users.get(user)
    except grpc.aio.AioRpcError as error:
        raise _character_unavailable(error) from error
    # Every user's page has the same address.
    response.headers["Cache-Control"] = "no-store"
    return User(
        scans=[
            CategoryScans(
                major_category=one.major_category,
                middle_category=one.middle_category if one.HasField("middle_category") else None,
                category=category_name(one.major_category, one.middle_category, language),
                count=one.count,
            )
            for one in found.scans
        ],
        characters=[
            OwnedCharacter(
                **for_clients(read_character(one.character), language), granted_at=one.granted_at.ToDatetime(UTC)
            )
            for one in found.characters
        ],
        last_visit=found.last_visit.ToDatetime(UTC) if found.HasField("last_visit") else None,
    )


@router.delete(
    "/me",
    status_code=HTTPStatus.NO_CONTENT,
    response_class=Response,
    responses=documented(HTTPStatus.BAD_REQUEST, HTTPStatus.SERVICE_UNAVAILABLE),
)
async def erase_me(user: UserId, services: ServicesOfApp) -> None:
    """Erases the user: their scans, photos, characters and events. It cannot be undone.

    After an error a part may be left: send the request again.
    """
    try:
        await erase(user, services.erasure, services.users)
    except grpc.aio.AioRpcError as error:
        raise _character_unavailable(error) from error
    logger.info("has erased a user")


@router.get("/me/webhook-secret", responses=documented(HTTPStatus.BAD_REQUEST, HTTPStatus.NOT_FOUND))
async def webhook_secret(response: Response, user: UserId, services: ServicesOfApp) -> WebhookSecret:
    """The secret by which the user's webhooks are verified."""
    secret = services.webhooks.secret_of(user)
    if secret is None:
        raise Problem(HTTPStatus.NOT_FOUND, "no-webhooks", NO_WEBHOOKS)
    response.headers["Cache-Control"] = "no-store"
    return WebhookSecret(secret=secret)


def _character_unavailable(error: grpc.aio.AioRpcError) -> Problem:
    logger.warning("Character: %s: %s", error.code().name, error.details())
    return Problem(
        HTTPStatus.SERVICE_UNAVAILABLE,
        "character-unavailable",
        "The service that knows what users have earned does not answer. Try again in a moment.",
        retry_after_seconds=RETRY_SECONDS,
    )
