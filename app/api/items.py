"""Routes that list and search items and give advice without a photo. They need no user and earn no reward."""

import asyncio
from http import HTTPStatus
from typing import Annotated

from fastapi import APIRouter, Depends, Path, Query, Request, Response
from pydantic import BaseModel, Field

from app.api.language import LanguageOfRequest
from app.api.problems import RETRY_SECONDS, error_responses
from app.api.shedding import ConcurrencyLimiter
from app.domain.problem import Problem
from app.rules.advice import (
    ItemAdvice,
    ItemMatch,
    RuleSummary,
    advice_for_match,
    advice_for_query,
    describe_rule,
    list_items,
    search_items,
)
from app.rules.catalogue import ITEMS, RULES

_QUERY_CHARACTERS = 100
_MATCHES_DEFAULT = 20
_MATCHES_MAX = 100
_QUOTED_CHARACTERS = 100


async def _set_cache_headers(response: Response) -> None:
    """These responses are the same for all users, and change only with a new release."""
    response.headers["Cache-Control"] = "public, max-age=300"


router = APIRouter(dependencies=[Depends(_set_cache_headers)])


class Items(BaseModel):
    """A list of items."""

    items: list[ItemMatch] = Field(description="The best match first, or all items sorted by name.")
    total: int = Field(description="The number of matches, including those beyond `limit`.")


def create_search_limiter() -> ConcurrencyLimiter:
    """Returns ``app.state.searches``. One search runs at a time, in a thread, so that searches cannot starve scans."""
    return ConcurrencyLimiter(1, _too_many_searches_error)


def _too_many_searches_error() -> Problem:
    detail = "Too many searches are waiting. Try again in a moment."
    return Problem(HTTPStatus.SERVICE_UNAVAILABLE, "unavailable", detail, "searches-waiting", RETRY_SECONDS)


@router.get("/items", responses=error_responses(HTTPStatus.UNPROCESSABLE_ENTITY, HTTPStatus.SERVICE_UNAVAILABLE))
async def items(
    request: Request,
    language: LanguageOfRequest,
    q: Annotated[
        str, Query(max_length=_QUERY_CHARACTERS, description="The text to search for, in Korean or English.")
    ] = "",
    limit: Annotated[
        int, Query(ge=1, le=_MATCHES_MAX, description="The maximum number of matches for `q`.")
    ] = _MATCHES_DEFAULT,
) -> Items:
    """Lists all items, or searches them."""
    async with request.app.state.searches.acquire():
        if q.strip():
            matches = await asyncio.to_thread(search_items, q, language, limit=None)
            return Items(items=matches[:limit], total=len(matches))
        return Items(items=await asyncio.to_thread(list_items, language), total=len(ITEMS))


@router.get(
    "/items/{item}",
    responses=error_responses(HTTPStatus.NOT_FOUND, HTTPStatus.UNPROCESSABLE_ENTITY, HTTPStatus.SERVICE_UNAVAILABLE),
)
async def item(
    request: Request,
    item: Annotated[str, Path(description="The item's id.")],
    language: LanguageOfRequest,
    q: Annotated[
        str,
        Query(
            max_length=_QUERY_CHARACTERS,
            description="The text that was searched for. The advice then has the match's name, warnings and cases.",
        ),
    ] = "",
    name: Annotated[
        str, Query(max_length=_QUERY_CHARACTERS, description="Without `q`, the name that the advice uses.")
    ] = "",
    case: Annotated[
        int | None, Query(ge=0, description="Without `q`, the `index` of a case. A dangerous one changes the steps.")
    ] = None,
) -> ItemAdvice:
    """Returns the advice for an item, without a photo and without a reward."""
    if item not in ITEMS:
        detail = f"There is no item {item[:_QUOTED_CHARACTERS]!r}. Find its id with GET /items?q=TEXT."
        raise Problem(HTTPStatus.NOT_FOUND, "unknown-item", detail)
    if q.strip():
        async with request.app.state.searches.acquire():
            return await asyncio.to_thread(advice_for_query, item, q, language)
    return advice_for_match(item, name, case, language)


@router.get("/rules/{rule}", responses=error_responses(HTTPStatus.NOT_FOUND, HTTPStatus.UNPROCESSABLE_ENTITY))
async def rule(
    rule: Annotated[str, Path(description="The rule's identifier.")], language: LanguageOfRequest
) -> RuleSummary:
    """Returns a rule's description, general steps, regional differences and sources."""
    if rule not in RULES:
        detail = f"There is no rule {rule[:_QUOTED_CHARACTERS]!r}. Use the field `rule` of an item or a result."
        raise Problem(HTTPStatus.NOT_FOUND, "unknown-rule", detail)
    return describe_rule(rule, language)
