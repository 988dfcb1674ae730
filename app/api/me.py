"""Routes for the user's history, webhook secret and erasure."""

import logging
from datetime import UTC, datetime
from http import HTTPStatus

import grpc
from fastapi import APIRouter, Response
from pydantic import BaseModel, Field

from app.api.classify import UserId
from app.api.erasure import erase_user
from app.api.language import LanguageOfRequest
from app.api.problems import RETRY_SECONDS, error_responses
from app.api.services import ServicesOfApp
from app.api.webhooks import NO_WEBHOOKS
from app.character.client import read_character
from app.character.translations import localize_character
from app.domain.problem import Problem
from app.rules.advice import get_category_name

logger = logging.getLogger(__name__)

router = APIRouter()


class CategoryScans(BaseModel):
    """The scans of one category."""

    major_category: str = Field(description="The major category's identifier.")
    middle_category: str | None = Field(description="The middle category's identifier. Only recyclable waste has one.")
    category: str | None = Field(description="The display name of the category, or null for unidentified things.")
    count: int = Field(description="The number of completed scans.")


class OwnedCharacter(BaseModel):
    """A character that the user has earned."""

    code: str = Field(description="The character's id, which is the same in all languages.")
    name: str = Field(description="The character's name.")
    type: str = Field(description="The character's type.")
    dialog: str = Field(description="The character's line.")
    granted_at: datetime = Field(description="When the character was earned.")


class User(BaseModel):
    """What a user has scanned and earned."""

    scans: list[CategoryScans] = Field(description="The completed scans by category, most frequent first.")
    characters: list[OwnedCharacter] = Field(description="The earned characters, newest first.")
    last_visit: datetime | None = Field(description="When the last scan was completed.")


class WebhookSecret(BaseModel):
    """The key that signs the user's webhooks."""

    secret: str = Field(description="The secret, in the format that Standard Webhooks libraries expect.")


@router.get(
    "/me",
    responses=error_responses(HTTPStatus.BAD_REQUEST, HTTPStatus.UNPROCESSABLE_ENTITY, HTTPStatus.SERVICE_UNAVAILABLE),
)
async def me(user: UserId, services: ServicesOfApp, language: LanguageOfRequest) -> User:
    """Returns the user's scan counts and characters."""
    try:
        profile = await services.users.get(user)
    except grpc.aio.AioRpcError as error:
        raise _character_unavailable_error(error) from error
    return User(
        scans=[
            CategoryScans(
                major_category=category.major_category,
                middle_category=category.middle_category if category.HasField("middle_category") else None,
                category=get_category_name(category.major_category, category.middle_category, language),
                count=category.count,
            )
            for category in profile.scans
        ],
        characters=[
            OwnedCharacter(
                **localize_character(read_character(character.character), language),
                granted_at=character.granted_at.ToDatetime(UTC),
            )
            for character in profile.characters
        ],
        last_visit=profile.last_visit.ToDatetime(UTC) if profile.HasField("last_visit") else None,
    )


@router.delete(
    "/me",
    status_code=HTTPStatus.NO_CONTENT,
    response_class=Response,
    responses=error_responses(HTTPStatus.BAD_REQUEST, HTTPStatus.SERVICE_UNAVAILABLE),
)
async def erase_me(user: UserId, services: ServicesOfApp) -> None:
    """Permanently erases the user's scans, photos, characters and events.

    After an error, some data may remain. Repeat the request.
    """
    try:
        await erase_user(user, services.erasure, services.users)
    except grpc.aio.AioRpcError as error:
        raise _character_unavailable_error(error) from error
    logger.info("erased a user")


@router.get("/me/webhook-secret", responses=error_responses(HTTPStatus.BAD_REQUEST, HTTPStatus.NOT_FOUND))
async def webhook_secret(user: UserId, services: ServicesOfApp) -> WebhookSecret:
    """Returns the secret for verifying the user's webhooks."""
    secret = services.webhooks.user_secret(user)
    if secret is None:
        raise Problem(HTTPStatus.NOT_FOUND, "no-webhooks", NO_WEBHOOKS)
    return WebhookSecret(secret=secret)


def _character_unavailable_error(error: grpc.aio.AioRpcError) -> Problem:
    logger.warning("Character: %s: %s", error.code().name, error.details())
    return Problem(
        HTTPStatus.SERVICE_UNAVAILABLE,
        "character-unavailable",
        "The Character service is unavailable. Try again in a moment.",
        retry_after_seconds=RETRY_SECONDS,
    )
