"""Erases a user like DELETE /me, but without a token. Run it in a scan-api container."""

import argparse
import asyncio
import sys
from collections.abc import Sequence

import grpc
from pydantic import TypeAdapter, ValidationError
from redis.exceptions import RedisError

from app.api.erasure import erase_user
from app.api.users import UsersClient
from app.domain.users import UserId
from app.settings import ApiSettings
from app.state.connection import connect_async
from app.state.erasure import ErasureStore


def main(arguments: Sequence[str] | None = None) -> int:
    """Returns 0 on success and 1 if the command has to be repeated. argparse exits with 2 on a usage error."""
    parser = argparse.ArgumentParser(prog="python -m app.erasure", description=__doc__)
    parser.add_argument(
        "user", type=_parse_user_id, metavar="USER", help="the user's id, which is the sub claim of their tokens"
    )
    user = parser.parse_args(arguments).user
    try:
        asyncio.run(_connect_and_erase(user, ApiSettings()))
    except RedisError as error:
        problem = f"Redis: {error}"
    except grpc.aio.AioRpcError as error:
        problem = f"Character: {error.details()}"
    else:
        sys.stdout.write("done: the user is erased\n")
        return 0
    sys.stderr.write(f"the erasure is incomplete; run the command again. {problem}\n")
    return 1


def _parse_user_id(text: str) -> str:
    try:
        return TypeAdapter[str](UserId).validate_python(text)
    except ValidationError:
        raise argparse.ArgumentTypeError(
            "an id has 1 to 255 characters, without spaces or control characters"
        ) from None


async def _connect_and_erase(user: str, settings: ApiSettings) -> None:
    redis = connect_async(settings, 1)
    users = UsersClient(settings.character_host, settings.character_port)
    try:
        await erase_user(user, ErasureStore(redis, ttl_seconds=settings.state_ttl_seconds), users)
    finally:
        await users.close()
        await redis.aclose()


if __name__ == "__main__":
    sys.exit(main())
